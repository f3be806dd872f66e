#!/bin/sh
# Only what the shell has built in: no second program is started for an answer.
answer="task=$TASK_NAME node=$NODE_HOSTNAME client=$REMOTE_ADDR version=$VERSION"
printf 'Content-Type: text/plain\r\nCache-Control: no-store\r\n'
[ "$QUERY_STRING" != keep-alive ] || printf 'Content-Length: %s\r\n' $((${#answer} + 1))
printf '\r\n%s\n' "$answer"
