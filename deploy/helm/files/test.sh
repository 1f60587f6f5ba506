# Subscribes and publishes through the Service for backends. The arguments are options for both commands.
# The command substitution removes a final line break from the password, as a node does.
export LUMESH_USER="back-end:$(printenv API_PASSWORD)"
channel=lumesh-helm-test
message="test-$RANDOM-$RANDOM"

# Exit code 3 means that no node is reachable yet.
until lumesh publish "$@" $channel start; do
  [ $? = 3 ] || exit 1
  sleep 2
done

# The first messages may be published before the subscription exists.
exec 3< <(lumesh subscribe "$@" $channel)
for _ in {1..15}; do
  lumesh publish "$@" $channel "$message" || exit 1
  if read -r -t 2 -u 3 line && [[ $line == *"$message" ]]; then
    echo 'The subscriber received the message.'
    exit 0
  fi
done
echo 'The subscriber received none of the published messages.' >&2
exit 1
