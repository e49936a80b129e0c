import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect } from 'vitest'
import { operate } from '../../cluster/support/operator-command.ts'

const OPERATIONS = join(import.meta.dirname, '../../../docs/operations')

/** Runs a command of `leastwise` that must succeed, and returns all its output. */
export async function leastwise(words: readonly string[], input = ''): Promise<string> {
  const { code, stdout, stderr } = await operate(words, input)
  expect(code, `${words.join(' ')}: ${stderr}`).toBe(0)
  return stdout + stderr
}

/**
 * Returns a function that runs the commands of one section of a page, with values for their placeholders.
 * It fails if the section lacks a command, or has the commands in another order.
 */
export function openRunbook(heading: string, flags: readonly string[], page = 'keys.md') {
  let rest = readFileSync(join(OPERATIONS, page), 'utf8').split(`# ${heading}\n`)[1]!.split('\n#')[0]!
  return async (command: string, values: Readonly<Record<string, string>> = {}): Promise<string> => {
    const quoted = `\`leastwise ${command}\``
    expect(rest).toContain(quoted)
    rest = rest.slice(rest.indexOf(quoted))
    return await leastwise([...command.split(' ').map((word) => values[word] ?? word), ...flags])
  }
}
