import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { openCa } from 'leastwise/identity/node'
import { systemClock } from 'leastwise/raftlog/node'
import { generateUnlockKey, memoryStore, openSecrets, type StartingTask } from 'leastwise/secrets/node'
import { Secret } from 'leastwise/secrets/parts'
import { expect, vi } from 'vitest'
import { freshRoot } from '../../packages/secrets/node/tmpfs-root.ts'
import { entry } from '../support/catalogue.ts'
import { newId, signal, worker } from '../support/cluster.ts'
import { currentUser, SECRET } from '../support/entry.ts'
import { data, isSecret, newPath } from '../support/logs.ts'
import { openBlocks } from '../support/members.ts'
import { port } from '../support/values.ts'

const blocks = await openBlocks()
const unlockKey = Buffer.from(generateUnlockKey())
const owner = { uid: process.geteuid!(), gid: process.getegid!() }
const hasSecret = (directory: string): boolean => isSecret(readFileSync(join(directory, 'pin')))

entry(
  'the block for secrets',
  async ({ secrets, together, runsAs, fails }) => {
    await using ca = await openCa({ store: memoryStore() })
    const peer = { nodeId: newId(), clusterId: ca.clusterId }
    await ca.sign(worker.csr.pem, { nodeId: peer.nodeId, role: 'worker', zone: 'web' })
    const orphaned = vi.fn(runsAs)
    await using block = await secrets.openSecrets({
      store: memoryStore(),
      ca,
      unlockKey,
      onEvent: (event) => {
        if (event.event === 'task-ended') orphaned()
        if (event.event === 'changed' && event.operation === 'task/run') runsAs(event.targets[0]?.id)
      },
    })
    await block.put('db', data, { zones: ['pay'] })
    await block.setZones('db', ['web'])
    await block.put('card', data, { services: ['billing'] })
    await block.setServices('card', ['billing', 'web'])
    await fails(async () => await block.setServices('card', [String(unlockKey)]))
    await fails(async () => await block.read(peer, 'card'))
    await together(async (taskId) => await block.grant({ taskId, nodeId: peer.nodeId, files: { pin: 'db' } }))
    await block.release('bob')
    await fails(async () => await block.remove('db'))
    for (const wrong of [1, 'unknown'])
      await fails(
        async () =>
          await block.grant({ taskId: 't', nodeId: peer.nodeId, files: { [String(unlockKey)]: wrong as string } }),
      )
    for (let round = 0; round < 2; round += 1)
      await Promise.all([block.list(), block.grants(), block.read(peer, 'db'), block.assignments(peer)])
    await together(async (_, at) => {
      if (at === 0) await ca.evict(peer.nodeId).then(block.grants)
    })
    expect(orphaned).toHaveBeenCalledTimes(2)
    await block.lock({ unlockKey })
  },
  { logged: { '*.read result, *.assignments result': 'asked' } },
)

entry('a change that waits for a removal reads the clock as its caller', async ({ secrets, together }) => {
  const readers = new Set<string | undefined>()
  const clock = { ...systemClock, now: () => readers.add(currentUser.getStore()).size }
  await using block = await secrets.openSecrets({ store: memoryStore(), ca: blocks.ca, unlockKey, clock })
  await block.put('old', data)
  await together(async (user, at) => {
    await (at === 0 ? block.remove('old') : block.put(user, data))
    if (at > 0) expect(readers).toContain(user)
  })
})

entry('a worker', async ({ secrets, watch, fails }) => {
  const { ca, member } = blocks
  await using server = await openSecrets({ store: memoryStore(), ca, unlockKey })
  await server.put('db', data)
  await server.grant({ taskId: 't1', nodeId: member.nodeId, files: { pin: 'db' } })
  const stop = new AbortController()
  let [isPlaced, hasRun] = [false, Promise.resolve()]
  const use = async ({ directory, start: given }: StartingTask): Promise<void> => {
    const start = watch(given, 'task.start')
    isPlaced = hasSecret(directory)
    await fails(async () => await start('true', [], { cwd: String(unlockKey) }))
    await fails(async () => await start('true', [], { stopSignal: String(unlockKey) as never }))
    const stopOptions = { stopSignal: 'SIGQUIT', stopGraceMs: 100 } as const
    // Not each machine can isolate a program.
    await start('true', ['x'], { env: { A: 'b' }, stdio: ['ignore', 'ignore', 'ignore'], ...stopOptions }).catch(
      (error: unknown) => expect(error).toMatchObject({ code: 'ISOLATION_UNAVAILABLE' }),
    )
  }
  const user = Object.assign(Object.create({ save: () => undefined }) as object, owner)
  await secrets.receiveSecrets({
    identity: port(member),
    owner: user,
    signal: stop.signal,
    ask: async (after) => {
      // The sweep leaves an object with methods alone, so the entry changes it.
      user.uid = -1
      return await server.assignments(member, after)
    },
    onError: () => stop.abort(),
    run: async (task) => await (hasRun = use(task).finally(() => stop.abort())),
  })
  await hasRun
  expect(isPlaced).toBe(true)
})

entry('a worker whose server is down', async ({ secrets }) => {
  const stop = new AbortController()
  return await secrets.receiveSecrets({
    identity: port(blocks.member),
    signal: stop.signal,
    ask: async () => await Promise.reject(new Error('the server is down')),
    onError: () => stop.abort(),
    run: () => expect.unreachable(),
  })
})

entry('placed files', async ({ secrets }) => {
  await using placed = await secrets.placeSecrets({ pin: data }, { owner })
  const wasPlaced = hasSecret(placed.directory)
  await placed.update(
    new Map([
      ['pin', data],
      ['other', data],
    ]),
  )
  return [wasPlaced, hasSecret(placed.directory)]
})

entry('mounts', async ({ secrets }) => {
  const files = [{ name: 'pin', value: new Secret(SECRET), ...owner, mode: 0o400 }]
  for (const mount of [
    secrets.openTmpfsMount(freshRoot(), { reach: 'owner' }),
    secrets.chooseTmpfs({ name: 'node', directory: freshRoot() }),
    secrets.openDiskMount(newPath()),
  ]) {
    const directory = await mount.place('t1', { ...owner, mode: 0o500 }, files, { signal, exchangeable: true })
    await (await mount.exchange('t1', files, { signal }))({ unlinkOnly: true })
    await secrets.deliver(mount, secrets.planDelivery('t2', [{ secretId: 's1', target: 'pin' }], null), {
      read: () => SECRET,
    })
    expect([hasSecret(directory), await mount.list(), await mount.withdraw('t1')]).toEqual([true, ['t1', 't2'], true])
    await mount.remove()
  }
  const release = await secrets.wipeAbandonedRoots(freshRoot(), () => undefined)
  release()
  secrets.swapActive()
})

entry('programs', async ({ secrets }) => {
  const { mount, restore, release } = await secrets.holdProcessRoot({ tmpfs: undefined, reach: 'tasks' })
  await restore()
  const capabilities = await secrets.probeIsolation(mount, { signal })
  const request = { deliveryRoot: mount.root, taskId: 't1', command: '/bin/sleep', args: ['60'], env: { A: 'b' } }
  const uid = secrets.drawTaskUser()
  const how = capabilities.levels.includes('uid')
    ? ({ level: 'uid', user: { uid, gid: uid }, sharesUser: true } as const)
    : ({ level: 'directory' } as const)
  const task = await secrets.startTask(secrets.planIsolation(capabilities, { ...request, ...how }), {
    stdio: ['ignore', 'ignore', 'ignore'],
  })
  task.signal('SIGKILL')
  await task.exited
  await release()
})
