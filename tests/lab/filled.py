# ruff: noqa: E501  (one command on each line)
"""Scripts for a host that fill a cluster with everything that Incus and Ceph can hold, and that describe all of it."""

import json

from meshctl.backup.incus import restore_plan

SECTIONS = """
ceph:
  filesystems: {shared: {}}
  gateway: {tls: true, users: [app]}
incus:
  storage: {s3: {driver: cephobject}}
  projects:
    blog: {pools: [remote, local, s3], uplinks: [UPLINK], own_networks: {lan: {}}, addresses: [198.51.100.8/29]}
"""

MOUNTED = """set -e; exec </dev/null; mkdir -p /run/fs
ceph-fuse --client_fs shared --client_acl_type=posix_acl --fuse_default_permissions=false /run/fs >/dev/null 2>&1
trap 'cd /; umount /run/fs' EXIT; cd /run/fs
"""
S3 = """
import boto3, hashlib, io, json, os, subprocess
def ask(command): return json.loads(subprocess.check_output(command.split()))
def client(key, secret):
    return boto3.client("s3", "us-east-1", endpoint_url="https://node2:7480", verify="/etc/ssl/meshctl/ca.crt",
                        aws_access_key_id=key, aws_secret_access_key=secret)
def of(user):
    key = ask(f"radosgw-admin user info --uid={user}")["keys"][0]
    return client(key["access_key"], key["secret_key"])
def of_incus():
    key = ask("incus query /1.0/storage-pools/s3/buckets/media/keys/rw?project=blog")
    return client(key["access-key"], key["secret-key"])
"""

BY_HAND = r"""set -e; exec </dev/null
put() { incus exec -T "$1" -- sh -c "head -c $3 /dev/urandom >$2; touch -t 202001020304 $2; sync -f $2"; }
incus cluster group create fast; incus cluster group add node2 fast
incus network acl create web; incus network acl rule add web ingress action=allow protocol=tcp destination_port=80
incus network create inner --type ovn security.acls=web ipv4.address=10.9.0.1/24 ipv4.nat=true ipv6.address=none
incus network create other --type ovn ipv4.address=10.8.0.1/24 ipv4.nat=true ipv6.address=none
incus network peer create inner out other; incus network peer create other back inner
incus network zone create example.net; incus network zone record create example.net www
incus network zone record entry add example.net www A 192.0.2.1
incus profile create small; incus profile set small limits.memory=200MiB; incus profile set default limits.processes=500
incus storage volume create remote data size=200MiB; incus storage volume create remote raw --type block size=64MiB
incus create -q box web -n inner -p default -p small -c environment.TOKEN=s3cret --target node1
incus storage volume attach remote data web data /data; incus start web
put web /root/a 20000000; put web /data/a 1000000
incus snapshot create web first; incus storage volume snapshot create remote data first
incus config set web user.stage=2; put web /root/a 1000; incus snapshot create web dropped
put web /root/b 1000; incus snapshot create web renamed; put web /data/a 10
rbd bench --io-type write --io-pattern rand --io-total 400K incus/custom_default_raw.block >/dev/null
incus storage volume create local cache --target node2; incus storage volume create local cache --target node3
incus create -q box scratch -s local --target node2; incus storage volume attach local cache scratch cache /cache
incus start scratch; put scratch /root/a 5000; put scratch /cache/a 5000; incus snapshot create scratch first
incus create -q --empty --vm machine -d root,size=1GiB -c limits.memory=256MiB; incus snapshot create machine first
incus publish -q web/first --alias golden os=busybox
address=$(incus config get web volatile.eth0.last_state.ip_addresses)
incus network set UPLINK ipv4.routes=$(incus network get UPLINK ipv4.routes),198.51.100.0/29
incus network forward create inner 198.51.100.1 target_address=$address
incus network load-balancer create inner 198.51.100.2; incus network load-balancer backend add inner 198.51.100.2 a $address
incus network load-balancer port add inner 198.51.100.2 tcp 80 a
incus image copy -q box local: --target-project blog --copy-aliases
radosgw-admin user create --uid=hand --display-name=Hand >/dev/null
export INCUS_PROJECT=blog
incus network acl create own; incus network set lan security.acls=own; incus profile set default limits.memory=300MiB
incus launch -q box post; put post /root/a 3000; incus launch -q box draft -s local -d root,size=1GiB; put draft /root/a 3000
incus network forward create lan 198.51.100.9 target_address=$(incus config get post volatile.eth0.last_state.ip_addresses)
incus storage bucket create s3 media size=100MiB >/dev/null; incus storage bucket key create s3 media rw --role admin >/dev/null
"""
FILES = r"""mkdir -p docs/old 'a b' becomes-file; head -c 20000000 /dev/urandom >docs/big; echo 1 >docs/old/x; echo 2 >becomes-file/x
echo odd >'-a b\n'; echo odd >"$(printf 'line\nbreak')"; ln docs/big hard; ln -s docs/big soft; echo gone >gone; echo 1 >changed
chown 1000:1001 docs/big; chmod 2750 docs; setfattr -n user.k -v v docs/big; setfacl -m u:1234:r changed
"""
OBJECTS = """
s3 = of("app"); s3.create_bucket(Bucket="photos"); s3.create_bucket(Bucket="empty")
s3.put_bucket_versioning(Bucket="photos", VersioningConfiguration={"Status": "Enabled"})
s3.upload_fileobj(io.BytesIO(os.urandom(20_000_000)), "photos", "2026/big.raw")
s3.put_object(Bucket="photos", Key="ä b/../c.html", Body=b"<p>", ContentType="text/html", Metadata={"by": "me"})
for key in ("dir/", "gone", "changed"): s3.put_object(Bucket="photos", Key=key, Body=b"" if "/" in key else b"1")
grant = {"Effect": "Allow", "Principal": "*", "Action": "s3:GetObject", "Resource": "arn:aws:s3:::photos/2026/*"}
s3.put_bucket_policy(Bucket="photos", Policy=json.dumps({"Version": "2012-10-17", "Statement": [grant]}))
s3.put_bucket_cors(Bucket="photos", CORSConfiguration={"CORSRules": [{"AllowedMethods": ["GET"], "AllowedOrigins": ["*"]}]})
rule = {"ID": "a", "Status": "Enabled", "Filter": {"Prefix": "tmp/"}, "Expiration": {"Days": 9}}
s3.put_bucket_lifecycle_configuration(Bucket="photos", LifecycleConfiguration={"Rules": [rule]})
s3 = of("hand"); s3.create_bucket(Bucket="notes"); s3.put_object(Bucket="notes", Key="a", Body=b"hand")
of_incus().put_object(Bucket="media", Key="a", Body=b"tenant")
"""

LATER = """set -e; exec </dev/null
incus snapshot delete web dropped; incus snapshot rename web renamed second
incus exec -T web -- sh -c 'echo third >/root/c; sync -f /root/c'; incus snapshot create web third
incus exec -T web -- sh -c 'echo now >/root/c; sync -f /root/c'; incus storage volume set remote raw size=96MiB
"""
LATER_FILES = "mv docs/old new; rm -r gone becomes-file; echo file >becomes-file; echo 2 >changed\n"
LATER_OBJECTS = """
s3 = of("app"); s3.delete_object(Bucket="photos", Key="gone"); s3.put_object(Bucket="photos", Key="changed", Body=b"22")
"""

INCUS = """
import json, subprocess
found = {}
def ask(url):
    return json.loads(subprocess.check_output(["incus", "query", url]).strip() or "[]")
def walk(collection, project):
    for url in ask(f"/1.0/{collection}?project={project}"):
        path = url.partition("?")[0]
        member = url.partition("target=")[2]
        body = ask(f"{path}?project={project}" + (f"&target={member}" if member else ""))
        if body.get("managed", True):
            found[f"{project} {path} {member}"] = body
            for below in BELOW.get(collection.split("/")[-1], ()) if body.get("type") != "physical" else ():
                if not member and "/snapshots/" not in path: walk(f"{path[5:]}/{below}", project)
BELOW = {"instances": ["snapshots"], "custom": ["snapshots"], "buckets": ["keys"], "network-zones": ["records"],
         "networks": ["forwards", "load-balancers", "peers"]}
for collection in ("projects", "cluster/groups", "storage-pools", "network-zones"): walk(collection, "default")
for project in ("default", "blog"):
    for collection in ("instances", "profiles", "networks", "network-acls", "images", "images/aliases",
                       "storage-pools/remote/volumes/custom", "storage-pools/local/volumes/custom",
                       "storage-pools/s3/buckets"):
        walk(collection, project)
print(json.dumps(found))
"""
CONTENTS = """set -e; exec </dev/null
sums() { incus exec -T "$1" -- sh -c "sha256sum $2; stat -c '%u %a %Y' $2"; }
sums web '/root/* /data/?'; sums scratch '/root/* /cache/?'
for snapshot in first second third; do
    incus copy -q web/$snapshot copy --target node1
    mkdir /var/tmp/copy; incus file pull -qr copy/root /var/tmp/copy/; incus delete copy
    sha256sum /var/tmp/copy/root/*; rm -r /var/tmp/copy
done
for image in custom_default_raw.block custom_default_data@snapshot_first container_web@snapshot_second; do
    rbd export --no-progress incus/$image - | sha256sum
done
export INCUS_PROJECT=blog; sums post '/root/*'; sums draft '/root/*'
"""
ALL_FILES = r"""find . -mindepth 1 -printf '%y %m %U:%G %n %T@ %l %p\n' | sort; find . -type f -exec sha256sum {} + | sort
getfattr -d docs/big; getfacl -n changed
"""
ALL_OBJECTS = """
for s3, buckets in ((of("app"), None), (of("hand"), None), (of_incus(), ["media"])):
    print(s3._request_signer._credentials.get_frozen_credentials()[:2])
    for name in buckets or [one["Name"] for one in s3.list_buckets()["Buckets"]]:
        print(name, s3.get_bucket_acl(Bucket=name)["Grants"], s3.get_bucket_versioning(Bucket=name).get("Status"))
        for one in s3.list_objects_v2(Bucket=name).get("Contents", ()):
            got = s3.get_object(Bucket=name, Key=one["Key"])
            print(one["Key"], got["ContentType"], got["Metadata"], hashlib.sha256(got["Body"].read()).hexdigest())
s3 = of("app")
print(s3.get_bucket_policy(Bucket="photos")["Policy"], s3.get_bucket_cors(Bucket="photos")["CORSRules"])
print(s3.get_bucket_lifecycle_configuration(Bucket="photos")["Rules"])
"""

OF_THE_MOMENT = {"last_used_at", "uploaded_at", "used_by", "locations", "members"}
"""Times of use, and lists whose order varies. What the lists name is compared by itself, or follows from it."""
ALLOWED = {
    "volatile.eth0.host_name": "each start gives the NIC another name on the host",
    "volatile.network.ipv4.address": restore_plan.DIFFERENCES[0],
    "update_source": restore_plan.DIFFERENCES[4],
}


def run(lab, shell, files, objects):
    return [
        lab.ssh("node1", shell),
        lab.ssh("node1", MOUNTED + files),
        lab.ssh("node1", "python3 -", given=S3 + objects),
    ]


def flat(value, path=""):
    if not isinstance(value, dict):
        return {path: value}
    allocated = {"size"} if "/snapshots/" in path and "stateful" in value else set()  # DIFFERENCES[5]
    kept = (key for key in value if key not in {*OF_THE_MOMENT, *ALLOWED, *allocated})
    return {name: one for key in kept for name, one in flat(value[key], f"{path} {key}").items()}


def everything(lab):
    settings = flat(json.loads(lab.ssh("node1", "python3 -", given=INCUS)))
    return settings, "".join(run(lab, CONTENTS, ALL_FILES, ALL_OBJECTS)).splitlines()


def check_same(lab, settings, contents):
    """Compare the cluster. The S3 key that its bootstrap has created is removed, so that the restored one is used."""
    for key in json.loads(lab.ssh("node1", "radosgw-admin user info --uid=app"))["keys"]:
        if key["access_key"] not in "".join(contents):
            lab.ssh("node1", f"radosgw-admin key rm --uid=app --access-key={key['access_key']}")
    now, contents_now = everything(lab)
    differences = {
        key: (settings.get(key), now.get(key)) for key in {*settings, *now} if settings.get(key) != now.get(key)
    }
    print(
        f"{len(settings)} values and {len(contents)} lines of contents are compared",
        *sorted(differences.items()),
        *sorted(set(contents) ^ set(contents_now)),
        sep="\n",
    )
    assert contents_now == contents
    assert differences == {}
