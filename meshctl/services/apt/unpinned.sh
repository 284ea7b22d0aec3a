# shellcheck shell=sh disable=SC2034  # The scripts that follow use the variables.
# The pin that keeps the cluster's packages from the owner's `apt upgrade`, and the option with which apt ignores it.
# apt cannot skip one file of its preferences, so it gets a directory with links to all others.
# MESHCTL_ROOT is the root of another system (for tests).

pin=${MESHCTL_ROOT-}/etc/apt/preferences.d/00meshctl-installed
other_pins=${MESHCTL_ROOT-}/run/meshctl-apt-preferences
unpinned=Dir::Etc::PreferencesParts=$other_pins
mkdir -p "$other_pins"
for preferences in "${pin%/*}"/*; do
    link=$other_pins/${preferences##*/}
    if [ "$preferences" != "$pin" ] && [ ! -L "$link" ]; then
        ln -s "$preferences" "$link" 2>/dev/null # Another run may be creating it too.
    fi
done
find "$other_pins" -xtype l -delete 2>/dev/null

