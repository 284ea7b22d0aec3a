#!/bin/sh
# Renew this host's certificates that expire soon. Every key stays, so each renewal replaces a single file.
#
#   renew-certificates HTTPS_DIRECTORY INCUS_DIRECTORY HTTPS_UNIT...
#
# A file with the suffix .restart records that a daemon still has to read its certificate.
set -eu
https=$1 incus=$2
shift 2

SOON=30
# Only the operator can renew a certificate from another CA, and `doctor` asks for that 14 days ahead.
LAST_RESORT=7
HTTPS_DAYS=730
INCUS_DAYS=36500

expires_within() {
	! openssl x509 -in "$2" -noout -checkend $(($1 * 86400)) >/dev/null
}

is_issued_by() {
	openssl verify -no_check_time -no-CApath -no-CAstore -CAfile "$1" "$2" >/dev/null 2>&1
}

https_is_due() {
	if is_issued_by "$https/ca.crt" "$https/cert.pem"; then
		expires_within $SOON "$https/cert.pem"
	else
		expires_within $LAST_RESORT "$https/cert.pem"
	fi
}

# Put the draft of a certificate in its place, and record that its daemon must restart.
install_draft() {
	touch "$1.restart"
	sync "$1.draft" "$1.restart"
	mv "$1.draft" "$1"
	echo "renewed $1"
}

renew_https() {
	[ -e "$https/cert.pem" ] || return 0
	if https_is_due; then
		openssl x509 -x509toreq -in "$https/cert.pem" -key "$https/key.pem" |
			openssl x509 -req -CA "$https/ca.crt" -CAkey "$https/authority.pem" -set_serial "0x$(openssl rand -hex 16)" \
				-days $HTTPS_DAYS -extfile "$https/extensions.cnf" -out "$https/cert.pem.draft"
		install_draft "$https/cert.pem"
	fi
	if [ -e "$https/cert.pem.restart" ]; then
		for pattern; do
			systemctl list-units --plain --no-legend --state=active "$pattern" | cut -d ' ' -f 1 | xargs -r systemctl restart
		done
		rm "$https/cert.pem.restart"
	fi
}

sign_again() {
	openssl x509 -in "$incus/$1.crt" -key "$incus/$1.key" -days $INCUS_DAYS -out "$incus/$1.crt.draft"
}

# The other members must trust the new certificate before this one presents it.
renew_member() {
	[ -e "$incus/cluster.crt" ] || return 0
	if expires_within $SOON "$incus/server.crt"; then
		sign_again server
		name=$(incus query /1.0 | python3 -c 'import json, sys; print(json.load(sys.stdin)["environment"]["server_name"])')
		encoded=$(openssl x509 -in "$incus/server.crt.draft" -outform DER | base64 -w 0)
		incus query -X POST -d "{\"type\": \"server\", \"name\": \"$name\", \"certificate\": \"$encoded\"}" /1.0/certificates
		install_draft "$incus/server.crt"
	fi
	if [ -e "$incus/server.crt.restart" ]; then
		systemctl try-restart incus.service
		rm "$incus/server.crt.restart"
	fi
}

all_members_are_online() {
	[ "$(incus cluster list --format=csv --columns=s | sort -u)" = ONLINE ]
}

# Incus sends the certificate to all members. One that a CA has issued is the operator's to renew.
renew_cluster() {
	[ -e "$incus/cluster.crt" ] || return 0
	if expires_within $SOON "$incus/cluster.crt" && is_issued_by "$incus/cluster.crt" "$incus/cluster.crt"; then
		# Incus 7.0 skips a member that is offline, and that member can then never reach the database again.
		if ! all_members_are_online; then
			echo "$incus/cluster.crt is not renewed until \`incus cluster list\` shows all members as ONLINE"
			return 0
		fi
		sign_again cluster
		incus cluster update-certificate "$incus/cluster.crt.draft" "$incus/cluster.key"
		rm "$incus/cluster.crt.draft"
	fi
}

renew_https "$@"
renew_cluster
renew_member
