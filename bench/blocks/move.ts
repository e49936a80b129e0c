import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { createCsr } from 'leastwise/identity'
import { createNodeKey, openCa } from 'leastwise/identity/node'
import { openSecrets } from 'leastwise/secrets/node'
import { generateUnlockKey, openJoinTokens } from 'leastwise/tokens/node'
import { bytesIn, diskDirectory } from '../disk-directory.ts'
import { type Area, valueRow } from '../row.ts'
import type { MoveCost } from './move-once.ts'

const [SMALL, LARGE, BATCH] = [2500, 10_000, 500]
/** Linear growth gives 4, and quadratic growth 16. */
const MAX_GROWTH = 6
const unlockKey = generateUnlockKey()

/** Each node has used a token, and has a task with a secret of its own. */
async function createCluster(directory: string, nodes: number): Promise<void> {
  await using ca = await openCa({ directory, unlockKey })
  await using tokens = await openJoinTokens({ directory, unlockKey, trustBundle: ca.trustBundle })
  await using secrets = await openSecrets({ directory, unlockKey, ca })
  const [{ token }, csr] = [await tokens.create({ role: 'worker', uses: nodes }), await createCsr(createNodeKey())]
  const admit = async (): Promise<void> => {
    const { nodeId, role } = await tokens.redeem(token)
    await ca.sign(csr, { nodeId, role })
    await secrets.put(nodeId, 'v'.repeat(100))
    await secrets.grant({ taskId: nodeId, nodeId, files: { key: nodeId } })
  }
  for (let count = 0; count < nodes; count += BATCH) await Promise.all(Array.from({ length: BATCH }, admit))
}

async function measure(parent: string, nodes: number) {
  const directory = join(parent, String(nodes))
  await createCluster(directory, nodes)
  const options = { env: { ...process.env, UNLOCK_KEY: unlockKey }, encoding: 'utf8' } as const
  const printed = execFileSync(process.execPath, [join(import.meta.dirname, 'move-once.js'), directory], options)
  const [into, back] = JSON.parse(printed) as [MoveCost, MoveCost]
  await using ca = await openCa({ directory: `${directory}-back`, unlockKey })
  assert.equal((await ca.nodes()).length, nodes)
  return { into, back, storedMb: bytesIn(directory) / 1e6 }
}

export const move: Area = async function* () {
  const parent = diskDirectory()
  try {
    const [small, { into, back, storedMb }] = [await measure(parent, SMALL), await measure(parent, LARGE)]
    const job = `moving ${LARGE} nodes`
    yield valueRow(`${job}: stored state`, 'a directory', storedMb, 'MB')
    yield valueRow(`${job}: CPU time`, 'into a store', into.cpuSeconds, 's', 10)
    yield valueRow(`${job}: CPU time`, 'into a directory', back.cpuSeconds, 's', 10)
    yield valueRow(`${job}: added peak memory`, 'into a store', into.addedMb, 'MB')
    const versus = `${SMALL} nodes`
    yield valueRow(`${job}: CPU time`, versus, into.cpuSeconds / small.into.cpuSeconds, 'times', MAX_GROWTH)
    yield valueRow(`${job}: added peak memory`, versus, into.addedMb / small.into.addedMb, 'times', MAX_GROWTH)
  } finally {
    rmSync(parent, { recursive: true, force: true })
  }
}
