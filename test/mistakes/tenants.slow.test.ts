// Two clusters in one process share each cache and pool. Each case first fills them with a call that succeeds.
import { once } from 'node:events'
import { realpathSync } from 'node:fs'
import type { IncomingMessage } from 'node:http'
import { dirname, join } from 'node:path'
import { Worker } from 'node:worker_threads'
import { memoryStore, openCa } from 'leastwise/identity/node'
import { openJournal } from 'leastwise/raftlog/node'
import { openJoinTokens } from 'leastwise/tokens/node'
import { expect, it } from 'vitest'
import { listBlocksToHide, warnOfExposedFiles } from '../../blocks/worker/src/isolation/exposed-files.ts'
import { ANONYMOUS, send, V1 } from '../blocks/protocol/support.ts'
import { requires } from '../support/probes.ts'
import { tempDir } from '../support/temp-dir.ts'
import { until } from '../support/until.ts'
import { collectWarnings } from '../support/warnings.ts'
import { worker as stranger } from './support/cluster.ts'
import { isServed, listen } from './support/network.ts'
import { openTenant } from './support/tenant.ts'

const openBoth = async () => await Promise.all([openTenant({ zone: 'pay' }), openTenant({ zone: 'pay' })])

it('a tenant refuses all that the other has accepted, even for a node with the same id', async () => {
  const [own, other] = await openBoth()
  const { nodeId } = own.worker
  await other.ca.sign(stranger.csr.pem, { nodeId, role: 'worker', zone: 'pay' })
  const arrived = once(own.server, 'request')
  await isServed(own.port, own.worker.clientOptions())
  const [request] = (await arrived) as [IncomingMessage]
  const [peer, list] = [own.me.peerOf(request), await own.ca.evictions()]
  const cases: [RegExp, (tenant: typeof own) => unknown][] = [
    [/any root/, ({ me }) => me.peerOf(request)],
    [/certificate/, async ({ worker }) => await isServed(own.port, worker.clientOptions())],
    [/another cluster/, async ({ tokens }) => await tokens.redeem(own.token)],
    [/another cluster/, async ({ worker }) => await worker.updateEvictions(list)],
    [/same CA/, async ({ secrets }) => await secrets.read(peer, 'card')],
    [/same CA/, async ({ secrets }) => await secrets.assignments(peer)],
    [/same ca/, ({ me }) => me.serveHttps({ secrets: own.secrets })],
    [/another CA/, async ({ ca }) => await ca.renew(stranger.csr.pem, () => peer)],
  ]
  for (const [refusal, call] of cases) {
    await call(own)
    await expect(async () => await call(other), String(call)).rejects.toThrow(refusal)
  }
})

it('an eviction, a rotation and the end of a tenant do not reach the other', async () => {
  const [own, other] = await openBoth()
  await other.ca.evict(own.worker.nodeId)
  await other.ca.rotateRoot()
  await other.close()
  await own.worker.renewNow()
  expect(await isServed(own.port, own.worker.clientOptions())).toBe(true)
  expect(String(await own.secrets.read(own.worker, 'card'))).toBe(own.ca.clusterId)
})

it("serveHttps refuses each join with the other tenant's tokens, and uses none of them", async () => {
  const [own, other] = await openBoth()
  const joinWith = async (tokens: typeof own.tokens, token: string) => {
    const port = await listen(own.me.serveHttps({ tokens: { ...tokens } }))
    return await send(`https://127.0.0.1:${port}${V1}join`, ANONYMOUS, { token, csr: stranger.csr.pem })
  }
  expect(await joinWith(other.tokens, other.token)).toEqual([403, '{"code":"CA_DIGEST_MISMATCH"}'])
  await other.tokens.redeem(other.token)

  const formerRoot = own.ca.trustBundle
  await own.ca.rotateRoot()
  const nextRoot = own.ca.nextRoot!
  const statusWith = async (trustBundle: string): Promise<number> => {
    await using tokens = await openJoinTokens({ store: memoryStore(), trustBundle })
    const { token } = await tokens.create({ role: 'worker' })
    return (await joinWith(tokens, token))[0]
  }
  expect([await statusWith(formerRoot), await statusWith(nextRoot.replaceAll('\n', '\r\n'))]).toEqual([200, 200])
  for (const { nodeId, role } of await own.ca.nodes()) if (role === 'worker') await own.ca.evict(nodeId)
  await until('the end of the rotation', () => own.ca.nextRoot === null)
  expect(await statusWith(formerRoot)).toBe(200)
})

it(
  'the directory of an open block is hidden, and causes a warning if a program names it',
  requires('POSIX'),
  async () => {
    const [warnings, cwd] = [collectWarnings('LEASTWISE_SHARE'), realpathSync(tempDir())]
    const directory = join(cwd, 'other')
    await (await openCa({ directory: join(cwd, 'closed') })).close()
    await using _ca = await openCa({ directory })
    const ofKeys = () => warnings().filter((text) => text.includes('keys of another block'))
    warnOfExposedFiles({ cwd, share: [], hide: [directory] }, false)
    warnOfExposedFiles({ cwd: '/', share: [], hide: [] }, false)
    warnOfExposedFiles({ cwd, share: [], hide: [] }, true)
    warnOfExposedFiles({ cwd, share: [], hide: [] }, false)
    expect([ofKeys(), listBlocksToHide(cwd, [], [])]).toEqual([[], [directory]])
    warnOfExposedFiles({ cwd, share: [directory], hide: [] }, false)
    expect(ofKeys()).toEqual([expect.stringContaining(directory)])
  },
)

it(
  'only a program that shares the directory of a block also sees the journal inside it',
  requires('POSIX'),
  async () => {
    const directory = realpathSync(tempDir())
    await using _ca = await openCa({ directory })
    await using _jobs = await openJournal({
      directory: join(directory, 'jobs'),
      initial: 0,
      evolve: (count) => count + 1,
    })
    expect(listBlocksToHide('/', [directory], [])).toEqual([])
    expect(listBlocksToHide(directory, [], [])).toEqual([join(directory, 'jobs')])
    expect(listBlocksToHide('/', [dirname(directory)], [])).toContain(directory)
  },
)

it('a worker in a thread hides the blocks that were open at the start of that thread', requires('POSIX'), async () => {
  const cwd = realpathSync(tempDir())
  await using _ca = await openCa({ directory: join(cwd, 'data') })
  const module = import.meta.resolve('../../blocks/storage/src/directory/open-directories.ts')
  const script = `import('${module}').then(({ openDirectories }) =>
    require('node:worker_threads').parentPort.postMessage([...openDirectories()]))`
  const [directories] = (await once(new Worker(script, { eval: true, execArgv: [] }), 'message')) as [unknown]
  expect(directories).toContainEqual({ directory: join(cwd, 'data') })
})
