"""CephFS and S3 in a life, with a file and an object that must survive it."""

SECTIONS = {"ceph": {"filesystems": {"shared": {}}, "gateway": {"users": ["app"]}}}
_MOUNTED = "set -e; ceph-fuse --client_fs shared /mnt </dev/null >/dev/null 2>&1; trap 'umount /mnt' EXIT; "
_S3 = """import boto3, json, subprocess
key = json.loads(subprocess.check_output("radosgw-admin user info --uid=app".split()))["keys"][0]
s3 = boto3.client("s3", "us-east-1", endpoint_url="https://node2:7480", verify="/etc/ssl/meshctl/ca.crt",
                  aws_access_key_id=key["access_key"], aws_secret_access_key=key["secret_key"])
"""


def write(cluster, _random):
    cluster.lab.ssh("node1", f"{_MOUNTED} echo kept >/mnt/file; sync /mnt/file")
    put = "s3.create_bucket(Bucket='life'); s3.put_object(Bucket='life', Key='object', Body=b'kept')"
    cluster.lab.ssh("node1", "python3", given=_S3 + put)


def read(cluster, _random):
    assert cluster.lab.ssh("node3", f"{_MOUNTED} cat /mnt/file") == "kept\n"
    get = "print(s3.get_object(Bucket='life', Key='object')['Body'].read().decode())"
    assert cluster.lab.ssh("node3", "python3", given=_S3 + get) == "kept\n"
