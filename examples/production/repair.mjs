// Repairs a restored state from the logs of all servers. Run it before any server starts. You can run it again.
import { open } from 'node:fs/promises'
import { openState } from './state.mjs'

const [backupTime, ...logs] = process.argv.slice(2)
if (!/^\d{13}$/.test(backupTime) || logs.length === 0) {
  console.error('usage: node repair.mjs BACKUP_TIME LOG...\nBACKUP_TIME is in epoch milliseconds.')
  process.exit(1)
}

async function* eventsIn(path) {
  let number = 0
  for await (const line of (await open(path)).readLines()) {
    number += 1
    try {
      if (line.trim() !== '') yield JSON.parse(line.trim())
    } catch {
      // A skipped line could be an eviction.
      throw new Error(`line ${number} of ${path} is no JSON; correct it, and repeat the repair`)
    }
  }
}

const distrusted = new Set()
for (const path of logs) {
  for await (const { at, event, nodeId, operation, targets } of eventsIn(path)) {
    // A repeated eviction changes nothing, so its time does not matter.
    if (event === 'node-removed') distrusted.add(nodeId)
    // A demoted node may have a manager's certificate that the backup lacks. Only an eviction ends that one.
    if (operation === 'node/demote' && at >= Number(backupTime)) distrusted.add(targets[0].id)
  }
}

const { ca, tokens, close } = await openState()
for (const nodeId of distrusted) await ca.evict(nodeId)
// The backup lacks the later uses and revocations of its tokens.
for (const { id } of tokens.list()) await tokens.revoke(id)
await close()
console.log(`evicted nodes: ${distrusted.size}; all join tokens are revoked`)
