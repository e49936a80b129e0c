// Runs with Node for Windows, and prints what it has seen. With the argument `killed` it opens everything and is killed.
import { spawnSync } from 'node:child_process'
import { mkdirSync, readdirSync, readFileSync } from 'node:fs'
import * as leastwise from 'leastwise'
import { connectManager } from 'leastwise/operator'
import { useCluster, useJournal, useOnePort } from './anywhere.mjs'

async function openAll() {
  const journal = await leastwise.openJournal({
    directory: 'C:\\killed\\journal',
    initial: 0,
    evolve: (sum, amount) => sum + amount,
  })
  const manager = await leastwise.openManager({ directory: 'C:\\killed\\manager', listen: '127.0.0.1:0' })
  const { token } = await manager.tokens.create({ role: 'worker' })
  const node = await leastwise.openNode({ directory: 'C:\\killed\\node', managers: [manager.address], token })
  return { journal, manager, node }
}

if (process.argv[2] === 'killed') {
  const { journal } = await openAll()
  await journal.append(7)
  process.kill(process.pid, 'SIGKILL')
}

// Any user can create these folders, so they must not pass for those of Linux.
for (const name of ['fd', 'mountinfo']) mkdirSync(`C:\\proc\\self\\${name}`, { recursive: true })
const seen = {
  platform: process.platform,
  journal: await useJournal(leastwise, 'C:\\data'),
  cluster: await useCluster(leastwise, 'C:\\data'),
  onePort: await useOnePort(leastwise, 'C:\\data'),
  filesWithSecret: readdirSync('C:\\data', { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile() && readFileSync(`${entry.parentPath}\\${entry.name}`).includes('correct horse'))
    .map(({ name }) => name),
}

spawnSync(process.execPath, [process.argv[1], 'killed'], { stdio: 'ignore' })
const countNodes = async () => {
  try {
    const operator = await connectManager({ directory: 'C:\\killed\\manager' })
    return (await operator.nodes.list().finally(operator.close)).length
  } catch (error) {
    return error.code
  }
}
const withoutManager = await countNodes()
const { journal, manager, node } = await openAll()
seen.afterKill = { withoutManager, sum: journal.state, nodes: await countNodes() }
for (const opened of [journal, node, manager]) await opened.close()
console.log(JSON.stringify(seen))
