import { setTimeout as pause } from 'node:timers/promises'
import type { PageShell } from './page-shell.ts'
import { applyFileStep, type CommandStep, type FileStep, stepsOf } from './page-steps.ts'
import { PageTerminals } from './page-terminals.ts'
import { matchesShown } from './shown-output.ts'

const PATIENCE_MS = 45_000

/** A reader repeats such a command until the cluster has caught up. */
const ONLY_READS =
  /^(grep|docker logs|leastwise (status|events|metrics|ca issuers|\S+ (ls|inspect|logs|status|waiting)))\b/

async function writeFile(shell: PageShell, step: FileStep): Promise<void> {
  const { file } = step
  const previousText = step.isDiff ? (await shell.run(`cat ${file}`)).printed() : ''
  const text = applyFileStep(previousText, step)
  const content = Buffer.from(text).toString('base64')
  const { code, printed } = await shell.run(`mkdir -p "$(dirname ${file})"; base64 -d <<< ${content} > ${file}`)
  if (code !== 0) throw new Error(printed())
}

/** Returns the output. A command may fail only if the page shows its message. */
export async function runCommand(shell: PageShell, { line, command, shown }: CommandStep): Promise<string> {
  const end = Date.now() + PATIENCE_MS
  const isInBackground = command.endsWith('&')
  let result = await shell.run(command)
  for (;;) {
    const { code } = result
    const printed = result.printed()
    // A command in the background prints more than the page shows.
    const expected = isInBackground ? `${shown}\n…` : shown
    if (shown === '' ? code === 0 : code !== null && matchesShown(expected, printed)) return printed
    if (code === null || Date.now() > end || !(isInBackground || ONLY_READS.test(command)))
      throw new Error(`line ${line}: ${command}\nexit code ${code}, expected:\n${shown}\nprinted:\n${printed}`)
    await pause(isInBackground ? 20 : 200)
    if (!isInBackground) result = await shell.run(command)
  }
}

/** Writes the files of a page and runs its commands, in order. Returns all that the commands have printed. */
export async function runPage(shell: PageShell, page: string, patienceMs = PATIENCE_MS): Promise<string> {
  const terminals = new PageTerminals(shell, patienceMs)
  let printed = ''
  for (const step of stepsOf(page)) {
    if ('file' in step) await writeFile(shell, step)
    else if ('code' in step) await terminals.type(step)
    else if ('output' in step) await terminals.expectOutput(step)
    else printed += await runCommand(shell, step)
  }
  return printed
}
