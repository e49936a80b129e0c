import { describe, expect, it } from 'vitest'
import { OPERATOR_COMMANDS } from '../../packages/cli/src/commands/commands.ts'
import { completeLine } from '../../packages/cli/src/help/complete-line.ts'
import { processCommandHelp } from '../../packages/cli/src/help/processes.ts'
import { operate } from '../cluster/support/operator-command.ts'

const complete = (line: string): readonly string[] => completeLine(`leastwise ${line}`).map(([word]) => word)
const commands = OPERATOR_COMMANDS

describe('the completion of a command line', () => {
  it('offers each word of each command', () => {
    for (const { name } of [...processCommandHelp, ...commands]) {
      const words = name.split(' ')
      for (const [at, word] of words.entries()) expect(complete(`${words.slice(0, at).join(' ')} `)).toContain(word)
    }
  })

  it('offers each flag that a command accepts', () => {
    for (const { name, options } of commands)
      for (const flag of [...Object.keys(options), 'data', 'json'])
        expect(complete(`${name} --`), name).toContain(`--${flag}`)
  })

  it.each([
    ['tok', ['token']],
    ['token create ', ['worker', 'manager']],
    ['token create --zone manager --json w', ['worker']],
    ['token create worker ', []],
    ['autolock ', ['new-key', 'on', 'rotate', 'off']],
    ['help trust reader ', ['add', 'rm']],
    ['--data "my manager" stat', ['status']],
    [String.raw`--data my\ manager stat`, ['status']],
    ['--data "my stat', []],
    ['--data ', []],
    ['manager --engine ', ['etcd']],
    ['manager --engine=e', ['etcd']],
    ['manager --secret-s', ['--secret-source']],
    ['task run -- ls --', []],
    ['constructor ', []],
  ])('completes "%s" with %j', (line, words) => {
    expect(complete(line)).toEqual(words)
  })

  it.each([[[]], [['fish']], [['bash', 'zsh']]])(
    'names the supported shells when it is asked for %j',
    async (words) => {
      const { code, stderr } = await operate(['completion', ...words])
      expect([code, stderr]).toEqual([2, expect.stringContaining('completion bash|zsh')])
    },
  )
})
