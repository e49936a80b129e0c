// Runs one program on both sides of each size or count at which a block changes its way.
// `docs/contributing/tests.md` has the rule.

import { join } from 'node:path'
import { createCsr } from 'leastwise/identity'
import { createNodeKey, memoryStore, openCa } from 'leastwise/identity/node'
import { openSecrets } from 'leastwise/secrets/node'
import { generateUnlockKey, openJoinTokens } from 'leastwise/tokens/node'
import { expect, it } from 'vitest'
import { addNode, readAnswer } from '../../blocks/worker/support.ts'
import { tempDir } from '../../support/temp-dir.ts'
import { until } from '../../support/until.ts'

const KIB = 1024

function createOpener(storage: 'directory' | 'store') {
  const unlockKey = generateUnlockKey()
  const store = memoryStore()
  const directory = tempDir()
  const placeOf = (name: string) => (storage === 'store' ? { store } : { directory: join(directory, name) })
  return async () => {
    const ca = await openCa({ ...placeOf('ca'), unlockKey })
    const tokens = await openJoinTokens({ ...placeOf('tokens'), unlockKey, trustBundle: ca.trustBundle })
    const secrets = await openSecrets({ ...placeOf('secrets'), unlockKey, ca })
    const close = async (): Promise<void> => {
      for (const block of [secrets, tokens, ca]) await block.close()
    }
    return { ca, tokens, secrets, close }
  }
}

type Blocks = Awaited<ReturnType<ReturnType<typeof createOpener>>>
/** `nodeId` is the node that the program evicts afterwards. */
type Load = (blocks: Blocks, nodeId: string) => Promise<unknown>

const times = async (count: number, call: (at: number) => Promise<unknown>): Promise<unknown> =>
  await Promise.all(Array.from({ length: count }, async (_, at) => await call(at)))

function values(count: number, bytes: number): Load {
  return async ({ secrets }) => await times(count, async (at) => await secrets.put(`ballast-${at}`, 'x'.repeat(bytes)))
}

function joins(count: number): Load {
  return async ({ ca, tokens }) =>
    await times(count, async () => {
      await tokens.create({ role: 'worker' })
      await addNode(ca)
    })
}

function grants(count: number): Load {
  return async ({ secrets }, nodeId) =>
    await times(count, async (at) => await secrets.grant({ taskId: `ballast-${at}`, nodeId, files: { db: 'db' } }))
}

const codeOf = async (call: Promise<unknown>): Promise<unknown> =>
  await call.then(
    () => 'accepted',
    (error: unknown) => (error as { code: string }).code,
  )

/** Revokes a token, evicts a node and replaces a value. Returns what the blocks then say, also after a restart. */
async function runProgram(storage: 'directory' | 'store', load: Load): Promise<unknown[]> {
  const open = createOpener(storage)
  let blocks = await open()
  const worker = await addNode(blocks.ca)
  const evicted = await addNode(blocks.ca)
  const valid = await blocks.tokens.create({ role: 'worker', uses: 2 })
  const revoked = await blocks.tokens.create({ role: 'worker' })
  await blocks.secrets.put('db', 'first')
  await blocks.secrets.grant({ taskId: 'kept', nodeId: worker.nodeId, files: { db: 'db' } })
  await blocks.secrets.grant({ taskId: 'orphan', nodeId: evicted.nodeId, files: { db: 'db' } })
  await blocks.tokens.revoke(revoked.id)
  await load(blocks, evicted.nodeId)
  await blocks.secrets.put('db', 'second')
  await blocks.ca.evict(evicted.nodeId)
  await until('the release of the orphans', async () => (await blocks.secrets.grants()).length === 1)

  const look = async ({ ca, tokens, secrets }: Blocks): Promise<unknown> => {
    const csr = await createCsr(createNodeKey())
    return {
      validToken: await codeOf(tokens.redeem(valid.token, { csr: csr.pem })),
      revokedToken: await codeOf(tokens.redeem(revoked.token, { csr: csr.pem })),
      evictedNode: await codeOf(ca.sign(csr, { nodeId: evicted.nodeId, role: 'worker' })),
      files: readAnswer(await secrets.assignments(worker), worker).tasks,
      taskIds: (await secrets.grants()).map(({ taskId }) => taskId),
    }
  }
  const live = await look(blocks)
  await blocks.close()
  blocks = await open()
  const restarted = await look(blocks)
  await blocks.close()
  return [live, restarted]
}

const EXPECTED = {
  validToken: 'accepted',
  revokedToken: 'TOKEN_REVOKED',
  evictedNode: 'NODE_EVICTED',
  files: { kept: { db: 'second' } },
  taskIds: ['kept'],
}

it.each<[string, 'directory' | 'store', Load, Load]>([
  ['64 KiB of tokens and nodes', 'directory', joins(10), joins(400)],
  ['64 KiB of tokens and nodes', 'store', joins(10), joins(400)],
  ['64 KiB of secrets', 'directory', values(1, 30 * KIB), values(3, 30 * KIB)],
  ['96 KiB of concurrent writes', 'store', values(2, 10 * KIB), values(20, 10 * KIB)],
  ['a record of 256 KiB', 'store', values(1, 128 * KIB), values(1, 257 * KIB)],
  ['512 grants of an evicted node', 'store', grants(500), grants(513)],
])('the blocks give the same results below and above %s in a %s', async (_threshold, storage, below, above) => {
  const results = { below: await runProgram(storage, below), above: await runProgram(storage, above) }
  expect(results).toEqual({ below: [EXPECTED, EXPECTED], above: [EXPECTED, EXPECTED] })
})
