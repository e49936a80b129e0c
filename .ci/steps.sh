# Runs and reports steps: one line a step, with its elapsed time and its CPU time.
# shellcheck shell=bash disable=SC2034,SC2154

mkdir "$work/logs" "$work/failed" "$work/times"
# The reporter tools/test/file-times.mjs appends to this file.
export FILE_TIMES="$work/times/files"
nothing='a^'

# step NAME PATTERN COMMAND...: of the output of a step that went well only the lines that match are shown.
step() {
  local name=$1 pattern=$2 log="$work/logs/$1" result=ok TIMEFORMAT='%0R %0U %0S' elapsed user system report
  shift 2
  # In a subshell, so that steps which end meanwhile are not counted. The braces keep the times out of the log.
  (time { ("$@") >"$log" 2>&1 </dev/null; }) 2>"$work/times/$name" || result=FAILED
  read -r elapsed user system < <(tail -n 1 "$work/times/$name")
  # The report is written at once, because steps run side by side.
  report=$(
    printf '%-18s %-6s %5d s %5d CPU s\n' "$name" "$result" "$elapsed" $((user + system))
    if [ $result = ok ]; then
      grep -E "$pattern" "$log" | sed 's/^/    /' | head -n 40 || true
    else
      touch "$work/failed/$name"
      grep -E '^ +FAIL ' "$log" | sort -u | head -n 40 | sed 's/^/    /' || true
      tail -n 120 "$log" | sed 's/^/    /'
    fi
  )
  echo "$report"
}

# start COMMAND...: runs beside the following steps, until `finish`.
started=()
start() {
  "$@" &
  started+=($!)
}

finish() {
  local pid
  for pid in "${started[@]}"; do wait "$pid" || touch "$work/failed/background"; done
  started=()
}

# at_low_priority COMMAND...: for the background. The command gets the CPU time that the other steps leave, which
# can be almost none for a minute. So it must not run a manager, a node or anything else that has deadlines.
at_low_priority() {
  renice -n 10 -p "$BASHPID" >/dev/null || true
  "$@"
}

# Prints the dearest test files and the totals, and fails if a step has failed.
conclude() {
  if [ -s "$FILE_TIMES" ]; then
    echo 'the ten dearest test files, with their child processes:'
    sort -rn "$FILE_TIMES" | awk 'NR <= 10 { printf "    %5d s %5d CPU s  %s\n", $2, $1, $3 }'
  fi
  # After the name of the program, the 14th and 15th fields are the times of the children.
  echo "total $SECONDS s, $(sed 's/.*) //' "/proc/$$/stat" | awk '{ printf "%d", ($14 + $15) / 100 }') CPU s"
  local failed name
  failed=$(ls "$work/failed")
  if [ -n "$failed" ]; then
    # A service that shows only the end of a long log must still show each failed test and its error.
    for name in $failed; do grep -shE -A 1 '^ +FAIL ' "$work/logs/$name" | grep -v '^--$' | cut -c 1-240 | head -n 20 || true; done
    echo "failed: ${failed//$'\n'/ }"
    return 1
  fi
}
