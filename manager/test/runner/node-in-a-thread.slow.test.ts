import { readFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { describe, it } from 'vitest'
import { expectEndOfProgram, MACHINES } from '../../../test/blocks/worker/processes/thread-host.ts'
import { requires } from '../../../test/support/probes.ts'
import { tempDir } from '../../../test/support/temp-dir.ts'

/** The task is a command, or a function that starts the command. */
const nodeWith = (task: string, rootFile: string): string => `const rootFile = ${JSON.stringify(rootFile)}
  const { dangerouslyWriteSecretsToDisk, openManager, openNode } = await import('leastwise')
  const manager = await openManager({ directory: directory + '/manager', listen: '127.0.0.1:0' })
  const { token } = await manager.tokens.create({ role: 'worker' })
  const onEvent = ({ event, root }) => event === 'delivery' && fs.writeFileSync(rootFile, root)
  const options = { directory: directory + '/node', managers: [manager.address], token, onEvent }
  const node = await openNode({ ...options, [dangerouslyWriteSecretsToDisk]: true })
  node.run('job', (task) => task.spawn(command[0], command.slice(1)))
  await manager.tasks.create({ nodeId: node.id, ${task} }, { readyWithinMs: 60_000 })`

describe.each(MACHINES)('a node in a thread, $name', (machine) => {
  it.each([
    ['a command', 'thread', 'command'],
    ['a program of a function', 'thread', "handler: 'job'"],
    ['a command', 'process', 'command'],
  ] as const)('ends %s with the %s', requires(...machine.needs), async (_, end, task) => {
    const rootFile = join(tempDir(), 'root')
    await expectEndOfProgram(nodeWith(task, rootFile), machine, end)
    // A node that was not closed leaves its directory of secrets to the next node.
    const root = readFileSync(rootFile, 'utf8')
    for (const path of [root, `${root}.alive`]) rmSync(path, { recursive: true, force: true })
  })
})
