# The functions that the hidden commands of a page can call. The shell of each page reads this file first.

# enter_project DIRECTORY: makes an empty project with the build of `leastwise` and the libraries of this repository.
enter_project() {
  # This is no link to the whole repository, so that a page which writes into it leaves the repository unchanged.
  mkdir -p "$1/shop/node_modules/leastwise"
  ln -s "$REPOSITORY/package.json" "$REPOSITORY/dist" "$1/shop/node_modules/leastwise"
  ln -s "$REPOSITORY/node_modules/.bin" "$1/shop/node_modules/.bin"
  ln -s "$REPOSITORY/node_modules" "$1/node_modules"
  export HOME=$1 PATH="$1/shop/node_modules/.bin:$PATH"
  cd "$1/shop"
}

# The real npx takes half a second to find the same command.
npx() { [ "$1" != --no-install ] || shift; "$@"; }

# await COMMAND...: repeats the command until it succeeds.
await() { until "$@" > /dev/null 2>&1; do sleep 0.05; done; }

# await_port PORT
await_port() { until [ -n "$(ss -Hltn "sport = :$1")" ]; do sleep 0.05; done; }

# await_line FILE PATTERN: fails if the newest background job ends before it has printed such a line.
await_line() {
  until grep -qE "$2" "$1" 2> /dev/null; do
    kill -0 $! 2> /dev/null || { cat "$1"; return 1; }
    sleep 0.02
  done
}

# start_manager [FLAG...]: the manager of the tutorial. Sets MANAGER_PID.
start_manager() {
  export LEASTWISE_DATA=manager
  : > "$HOME/manager.log"
  leastwise manager --data manager --listen "${MANAGER_ADDRESS:=127.0.0.1:4242}" --json "$@" >> "$HOME/manager.log" 2>&1 &
  MANAGER_PID=$!
  await_line "$HOME/manager.log" '"event":"(ready|locked)"'
}

# stop PID
stop() {
  kill "$1"
  wait "$1" || true
}

# start_worker DIRECTORY [ZONE [FLAG...]]: sets NODE and WORKER_PID. The zone may be empty.
start_worker() {
  local log="$HOME/$1.log"
  (umask 077; leastwise token create worker ${2:+--zone "$2"} 2> /dev/null | head -n 1 > "$HOME/$1.token")
  leastwise worker --data "$1" --join "${MANAGER_ADDRESS:=127.0.0.1:4242}" --token-file "$HOME/$1.token" --json "${@:3}" > "$log" 2>&1 &
  WORKER_PID=$!
  await_line "$log" '"event":"assigned"' || return
  NODE=$(sed -n 's/.*"event":"joined".*"nodeId":"\([0-9a-z]*\)".*/\1/p' "$log")
}

# run_example PAGE#ANCHOR: runs the example of a section in manager/docs/api. The example must be valid JavaScript.
run_example() {
  awk -v anchor="${1#*#}" '
    /^```/ && inside { exit }
    inside
    /^###+ / { title = tolower($0); gsub(/^#+ |[`.]/, "", title); gsub(/ /, "-", title); found = title == anchor }
    /^```/ && found { inside = 1 }' "$REPOSITORY/${1%#*}" > example.mjs
  [ -s example.mjs ] && node example.mjs
}

# start_prompt NAME: starts Node's prompt, as in a terminal of its own.
start_prompt() {
  rm -f "$SCRATCH/$1.keys"
  mkfifo "$SCRATCH/$1.keys"
  node "$REPOSITORY/test/docs/prompt.mjs" <> "$SCRATCH/$1.keys" &
  echo $! > "$SCRATCH/$1.pid"
}

# type_at_prompt NAME BASE64: waits until the prompt has run the code. Fails if the prompt ends.
type_at_prompt() {
  local pid=$(< "$SCRATCH/$1.pid")
  rm -f "$SCRATCH/$1.done"
  echo "$2 $SCRATCH/$1.done" > "$SCRATCH/$1.keys"
  until [ -e "$SCRATCH/$1.done" ]; do
    kill -0 "$pid" 2> /dev/null || return 1
    sleep 0.03
  done
}
