import { createCsr } from 'leastwise/identity'
import { createNodeKey, memoryStore, openCa } from 'leastwise/identity/node'
import { openSecrets } from 'leastwise/secrets/node'
import { generateUnlockKey } from 'leastwise/tokens/node'
import { turns } from '../identity/fixture.ts'
import { compare } from '../pure/compare.ts'
import type { Area } from '../row.ts'

const FEW_GRANTS = 1000
const MANY_GRANTS = 10_000
const GRANTS_PER_NODE = 100

/** Opens a server on which each grant has the secret `shared`, and none has the secret `unused`. */
async function openWithGrants(grantCount: number, blocks: AsyncDisposableStack) {
  const shared = { store: memoryStore(), unlockKey: generateUnlockKey() }
  const ca = blocks.use(await openCa(shared))
  const secrets = blocks.use(await openSecrets({ ...shared, ca }))
  for (const name of ['shared', 'unused']) await secrets.put(name, 'a value', { services: ['web'] })
  const csr = await createCsr(createNodeKey())
  for (let node = 0; node < grantCount / GRANTS_PER_NODE; node += 1) {
    const nodeId = String(node).padStart(25, 'n')
    await ca.sign(csr, { nodeId, role: 'worker' })
    const terms = { nodeId, service: 'web', files: { key: 'shared' } }
    const taskIds = Array.from({ length: GRANTS_PER_NODE }, (_, task) => `task-${node}-${task}`)
    await Promise.all(taskIds.map(async (taskId) => await secrets.grant({ taskId, ...terms })))
  }
  const nextServices = turns([['web', 'shop'], ['web']])
  return (name: string) => async () => await secrets.setServices(name, nextServices())
}

/** `setServices` checks each grant of its secret, so only those grants may add to its time. */
export const setServices: Area = async function* (effort) {
  await using blocks = new AsyncDisposableStack()
  const few = await openWithGrants(FEW_GRANTS, blocks)
  const many = await openWithGrants(MANY_GRANTS, blocks)
  for (const [name, atMost] of Object.entries({ unused: 1.5, shared: 15 })) {
    const smaller = { name: `among ${FEW_GRANTS}`, call: few(name), atMost }
    yield* compare(`setServices of the ${name} secret among ${MANY_GRANTS} grants`, many(name), [smaller], effort)
  }
}
