# Runs `lumesh config check` in a pod that may lack some of a node's files or variables. The first argument has one line for
# each text that identifies an error about them. The other arguments are passed to lumesh.
uncertain=$1
shift
output=$(lumesh "$@" 2>&1)
status=$?
report() { printf '%s\n' "$output"; }
report
[ $status = 2 ] || exit $status

# One missing input can cause further errors, but not an unknown setting or an invalid literal value.
report | grep -qE '(unknown setting|[[:alnum:]]" is not allowed|[0-9] is not allowed).*lumesh\.yaml' && exit 2
# The chart's scripts must load, unless they lack a token key or the user mounts a volume in their folder.
if ! echo "$uncertain" | grep -qE '^/scripts(/|$)'; then
  report | grep 'script /scripts/.* does not load' | grep -qv 'without a token key' && exit 2
fi
report | grep -v '^warning: ' | grep -qF "$uncertain" || exit 2
echo 'warning: the check is incomplete, because these errors may come from files or variables that only the nodes will have'
