// Does for the ready-made worker what `task-worker.mjs` does for the blocks.
import { openManager, openNode } from 'leastwise'
import { tryJournalBeside } from '../../../../test/peers/support/late-journal.mjs'

const { jobs } = JSON.parse(process.argv[2])
const [outputs, warnings] = [{}, []]
process.on('warning', ({ code, message }) => warnings.push(`${code}: ${message}`))
const manager = await openManager({ directory: '/tmp/manager', listen: '127.0.0.1:0' })
await manager.secrets.create({ name: 'db', value: 'otter' })
const { token } = await manager.tokens.create({ role: 'worker' })
// The option holds for the whole node.
const ephemeral = Object.values(jobs).some((job) => job.ephemeral)
const node = await openNode({
  directory: '/tmp/node',
  managers: [manager.address],
  token,
  allowNoIsolation: true,
  ...(ephemeral && { ephemeral }),
})
for (const [handler, { script, cwd, triesJournal }] of Object.entries(jobs)) {
  node.run(handler, async (task) => {
    const ended = task.spawn('sh', ['-c', `exec 2>&1; ${script}`], { cwd })
    outputs[handler] = triesJournal ? await tryJournalBeside(cwd, ended) : (await ended).stdout.trim()
  })
  const task = { nodeId: node.id, handler, secrets: { key: 'db' } }
  const { message } = await manager.tasks.ended((await manager.tasks.create(task, { readyWithinMs: 60_000 })).id)
  outputs[handler] ??= message
}
for (const each of [node, manager]) await each.close()
console.log(JSON.stringify({ outputs, warnings }))
