// The first steps of each program, which run as its user:
//
// 1. It raises its score for the OOM killer. The kernel does not count the files on a tmpfs for the process that wrote
//    them. So it would otherwise kill the worker, whose end kills all programs.
// 2. It enters `cwd`. If root did that, a link of an earlier program could lead past a private directory.

import { readFileSync } from 'node:fs'
import type { Script } from './view.ts'

const HIGHEST_OOM_SCORE = 1000
/** The score counts thousandths of the memory, and a program's files may take half of the memory. */
const OOM_SCORE_ABOVE_WORKER = 500

function readOwnOomScore(): number {
  try {
    return Number(readFileSync('/proc/self/oom_score_adj', 'utf8'))
  } catch {
    // Only Linux has a score.
    return 0
  }
}

export function programPrelude(cwd: string, isEphemeral: boolean): Script {
  const score = isEphemeral ? HIGHEST_OOM_SCORE : readOwnOomScore() + OOM_SCORE_ABOVE_WORKER
  return {
    text: 'echo "$1" 2>/dev/null >/proc/self/oom_score_adj\ncd "$2" || exit\nshift 2\n',
    args: [String(Math.min(score, HIGHEST_OOM_SCORE)), cwd],
  }
}
