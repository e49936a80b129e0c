// Opens an agent and a node on a Linux machine whose shared memory cannot be written, and prints what their tasks did.
import { join } from 'node:path'
import { openManager, openNode } from 'leastwise'
import { openAgent } from 'leastwise/agent'

const directory = process.argv[2]
const manager = await openManager({ directory: join(directory, 'manager'), listen: '127.0.0.1:0' })
await manager.secrets.create({ name: 'db', value: 'correct horse' })
const result = {}
const open = async (name, opener) => {
  const { token } = await manager.tokens.create({ role: 'worker' })
  const onEvent = ({ event, kind, isolation }) => {
    if (event === 'delivery') result.delivery = `${kind} ${isolation}`
  }
  const node = await opener({ directory: join(directory, name), managers: [manager.address], token, onEvent })
  node.run('count', (task) => ({ message: String(task.secret('db').length) }))
  return node
}
const run = async (name, { id: nodeId }, task) => {
  const { id } = await manager.tasks.create({ nodeId, ...task }, { readyWithinMs: 60_000 })
  const { state, message } = await manager.tasks.ended(id)
  result[name] = state === 'complete' ? state : `${state} ${message}`
}
const [agent, node] = [await open('agent', openAgent), await open('node', openNode)]
await run('function on the agent', agent, { handler: 'count', secrets: { db: 'db' } })
await run('function on the node', node, { handler: 'count', secrets: { db: 'db' } })
await run('program', node, { command: ['sh', '-c', `! cat ${join(directory, 'node', 'node.key')}`] })
await run('program with a secret', node, { command: ['true'], secrets: { db: 'db' } })
for (const each of [agent, node, manager]) await each.close()
console.log(JSON.stringify(result))
