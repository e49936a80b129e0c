import type { Writable } from 'node:stream'
import { ClusterError, printAndFlush } from '@leastwise/contract'
import type { ParsedArguments } from '../flags/command.ts'
import { readStandardInput } from '../flags/input/standard-input.ts'
import { completeLine } from './complete-line.ts'

// The scripts ask the program at each press of Tab, so they stay valid after an upgrade. They send the line on standard
// input, because it may hold a token. Without a candidate, the shell completes file names.
const SCRIPTS: ReadonlyMap<string, string> = new Map([
  [
    'bash',
    `_leastwise() {
  local candidate program=\${1/#\\~/$HOME}
  alias -- "$1" &> /dev/null && program=leastwise
  COMPREPLY=()
  while IFS= read -r candidate; do
    COMPREPLY+=("\${candidate%%:*}")
  done < <(printf %s "\${COMP_LINE:0:COMP_POINT}" | "$program" completion line 2> /dev/null)
}
complete -o bashdefault -o default -F _leastwise leastwise`,
  ],
  [
    'zsh',
    `#compdef leastwise
_leastwise() {
  local -a candidates
  local program=\${(Q)words[1]}
  candidates=(\${(f)"$(printf %s "\${words[1,CURRENT-1]} $PREFIX" | \${program/#\\~/$HOME} completion line 2> /dev/null)"})
  compset -P 1 '--*='
  if (( $#candidates )); then _describe leastwise candidates; else _files; fi
}
if [[ $funcstack[1] == _leastwise ]]; then
  _leastwise
else
  (( $+functions[compdef] )) || { autoload -Uz compinit && compinit -i }
  compdef _leastwise leastwise
fi`,
  ],
])

/** Far more than anybody types. */
const MAX_LINE_BYTES = 65_536

/**
 * Prints the completion script of a shell. The scripts call `completion line`, which prints `WORD:MEANING` for each
 * candidate.
 *
 * @throws ClusterError `USAGE`
 */
export async function printCompletion(
  { positionals, rest }: ParsedArguments,
  stdin: AsyncIterable<Uint8Array>,
  stdout: Writable,
): Promise<number> {
  const asked = [...positionals, ...rest].join(' ')
  if (asked === 'line') {
    const candidates = completeLine(new TextDecoder().decode(await readStandardInput(MAX_LINE_BYTES, stdin)))
    await printAndFlush(candidates.map((candidate) => `${candidate.join(':')}\n`).join(''), stdout, '')
    return 0
  }
  const script = SCRIPTS.get(asked)
  if (script === undefined) throw new ClusterError('USAGE', 'name the shell; usage: leastwise completion bash|zsh')
  await printAndFlush(script, stdout)
  return 0
}
