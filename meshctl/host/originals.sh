# What was in /etc before meshctl: copied before it is replaced, and given back when meshctl is removed.
#
#   keep PATH...     copy what is about to be replaced, unless meshctl wrote it
#   record           note files that don't say who wrote them: lines of `sha256sum` on stdin
#   fates PATH...    what would become of each: `gone`, `back` (what was there before) or `theirs` (left alone)
#   give_back PATH... let it happen
#   others           the paths of all copies
#   forget           remove meshctl's own folders
#
# A PATH with a = before it is known to be meshctl's. MESHCTL_ROOT is the root of another system (for tests).
R=${MESHCTL_ROOT-}
COPIES=$R/var/lib/meshctl/replaced
RECORD=$R/var/lib/meshctl/written

there() { [ -e "$1" ] || [ -L "$1" ]; }

ours() {
	case $1 in *meshctl*) return 0 ;; esac
	# The last is for an frr.conf that `write memory` has made of ours.
	! grep -qsE '(Managed|Made|Written) by meshctl|^# meshctl begins|^route-map meshctl-' -- "$R$1" || return 0
	[ -f "$RECORD" ] && [ -f "$R$1" ] || return 1
	sum=$(sha256sum <"$R$1") && grep -qxF -- "${sum%% *}  $1" "$RECORD"
}

keep() {
	for path; do
		if [ -d "$R$path" ] || ! there "$R$path" || ours "$path" || cmp -s -- "$R$path" "$COPIES$path"; then continue; fi
		(umask 077 && mkdir -p -- "$COPIES${path%/*}")
		cp -a --backup=numbered -T -- "$R$path" "$COPIES$path"
		sync -d -- "$COPIES${path%/*}" 2>/dev/null || :
		[ -L "$COPIES$path" ] || sync -d -- "$COPIES$path"
	done
}

record() {
	(umask 077 && mkdir -p -- "${RECORD%/*}" && touch -- "$RECORD")
	while IFS= read -r line; do
		grep -qxF -- "$line" "$RECORD" || printf '%s\n' "$line" >>"$RECORD"
	done
	sync -d -- "$RECORD"
}

fate() {
	path=${1#=}
	if there "$R$path" && [ "$path" = "$1" ] && ! ours "$path"; then
		if cmp -s -- "$R$path" "$COPIES$path"; then echo back; else echo theirs; fi # the same: interrupted
	elif there "$COPIES$path"; then
		echo back
	elif there "$R$path"; then
		echo gone
	fi
}

fates() {
	for one; do
		fate=$(fate "$one")
		[ -z "$fate" ] || echo "$fate ${one#=}"
	done
}

give_back() {
	for one; do
		path=${one#=}
		case $(fate "$one") in
		back)
			mkdir -p -- "$R${path%/*}"
			cp -a --remove-destination -T -- "$COPIES$path" "$R$path.meshctl-new"
			mv -fT -- "$R$path.meshctl-new" "$R$path"
			rm -f -- "$COPIES$path"
			;;
		gone) rm -f -- "$R$path" ;;
		esac
		case ${path%/*} in
		*/pki | *.service.d | *.slice.d | *.network.d) rmdir -- "$R${path%/*}" 2>/dev/null || : ;;
		esac
	done
	[ ! -d "$COPIES" ] || find "$COPIES" -depth -type d -empty -delete
}

others() { [ ! -d "$COPIES" ] || (cd "$COPIES" && find . ! -type d | cut -c2-); }

# What is left when all layers are gone: never a copy that could not be given back.
forget() {
	rm -rf --one-file-system -- "$R/usr/local/lib/meshctl" "$R/var/lib/meshctl/rollback" "$RECORD"
	rmdir -- "$R/var/lib/meshctl" 2>/dev/null || :
}
