import { Secret, type SecretCatalogueEvent } from 'leastwise/secrets/parts'
import { generateUnlockKey } from 'leastwise/tokens/node'
import { expect } from 'vitest'
import { pure } from '../support/catalogue.ts'
import { now, signal } from '../support/cluster.ts'
import { SECRET } from '../support/entry.ts'
import { data, isSecret } from '../support/logs.ts'
import { raw } from '../support/watch.ts'

const owner = { uid: null, gid: null, mode: 0o400 }
const references = [{ secretId: 's1', target: 'pin', ...owner }]
const reader = {
  read: async (_: string, options: { readonly signal: AbortSignal }) => {
    options.signal.throwIfAborted()
    return await Promise.resolve(new Secret(SECRET))
  },
}
const assignments = {
  secrets: [{ id: 's1', name: 'db', value: new Secret(SECRET) }],
  tasks: [{ id: 't1', secretIds: ['s1'] }],
}
const isRight = (value: Secret): boolean => raw(value).expose(isSecret)

pure(
  'the catalogue of secrets',
  ({ secrets }) => {
    const { initial, decide, evolve } = secrets.secretCatalogue
    const replay = (from: typeof initial, events: readonly SecretCatalogueEvent[]) =>
      events.reduce(
        (before, event) => evolve(before, secrets.decodeCatalogueEvent(secrets.encodeCatalogueEvent(event))),
        from,
      )
    let state = initial
    for (const command of [
      {
        type: 'create',
        id: 's1',
        name: 'db',
        value: data,
        labels: { team: 'a' },
        zones: ['web'],
        services: ['shop'],
        now,
      },
      { type: 'update-labels', id: 's1', labels: { team: 'b' }, version: 1, now },
      { type: 'update', id: 's1', value: data.toReversed(), now },
      { type: 'grant', taskId: 't1', nodeId: 'n1', references, zone: 'web', service: 'shop' },
    ] as const) {
      state = replay(state, decide(state, command))
      secrets.listSecrets(replay(initial, [...secrets.catalogueHistory(state)]))
      secrets.listSecrets(state)
    }
    for (const query of [secrets.inspectSecret, secrets.secretVersions]) query(state, 's1')
    secrets.checkPlace(secrets.checkReach(secrets.reachOf(secrets.secretByName(state, 'db')!)), {
      zone: 'web',
      service: 'shop',
    })
    return [secrets.grantOf(state, 't1'), secrets.assignmentsOf(state, 'n1').tasks]
  },
  { logged: { '*.decide result, *codeCatalogueEvent result, catalogueHistory*.next result': 'asked' } },
)

pure(
  'assignment sets',
  ({ secrets }) => {
    const set = secrets.decodeAssignmentSet(secrets.encodeAssignmentSet(secrets.completeSet(assignments)))
    secrets.checkSet('', set)
    return set.changes.flatMap(({ item }) => ('secret' in item ? [isRight(item.secret.value)] : []))
  },
  { reused: { 'completeSet 0': 'view' }, logged: { 'encodeAssignmentSet result': 'asked' } },
)

pure(
  'a hold',
  async ({ secrets, fails }) => {
    using hold = secrets.createHold<{ id: string; secretIds: string[] }>()
    const tasks = [
      { id: 't1', secretIds: ['s1'] },
      { id: 't2', secretIds: [] },
    ]
    hold.apply(secrets.completeSet({ ...assignments, tasks }))
    // The sweep spares the host's own tasks, so the entry changes them.
    const [first, second] = hold.tasks()
    second!.secretIds.push(first!.secretIds.pop()!)
    await fails(async () => await hold.reader('t2').read('s1', { signal }))
    expect([isRight(await hold.reader('t1').read('s1', { signal })), hold.versions('t2').size]).toEqual([true, 0])
    hold.release('t1')
    expect([hold.ids(), hold.size(), hold.dropUnneeded(), hold.cursor()]).toEqual([[], 0, [], '1'])
    hold.clear()
  },
  { reused: { 'completeSet 0': 'view', 'createHold.tasks result': 'hostsOwn' } },
)

pure(
  'a delivery',
  async ({ secrets, fails }) => {
    const mount = secrets.memoryMount({ capacityBytes: 1000 })
    const plan = secrets.planDelivery('t1', [...references, { ...references[0]!, target: 'other' }], { uid: 1, gid: 1 })
    await secrets.deliver(mount, plan, reader, { signal, replace: true })
    const files = [{ name: 'pin', value: new secrets.Secret(SECRET).clone(), ...owner }]
    secrets.checkFiles('t2', files)
    await fails(() =>
      secrets.checkFiles('t2', [{ ...owner, name: generateUnlockKey().replaceAll('/', 'a'), value: '' as never }]),
    )
    await mount.place('t2', plan.directory, files, { signal })
    await (await mount.exchange('t1', files, { signal }))()
    const found = (await mount.list()).map((id) => isRight(mount.files(id)!.get('pin')!.value))
    return [found, await secrets.withdraw(mount, 't2'), await secrets.withdraw(mount, 't1')]
  },
  { names: { 'memoryMount.place 2': 'once' } },
)

pure(
  'names and the texts of the kernel',
  ({ secrets }) => {
    for (const check of [secrets.checkTarget, secrets.parseSecretName]) check('db')
    secrets.mountOf(secrets.parseMountInfo('1 0 0:1 / /run rw - tmpfs tmpfs rw\n'), '/run')
    secrets.parseSwaps('Filename Type Size Used Priority\n/swap file 4 0 -2\n')
    secrets.tmpfsCandidates(
      { name: 'node' },
      secrets.allocateTaskUser(new Set([secrets.drawTaskUser()]), { first: 1, count: 2 }),
    )
  },
  { reused: { 'mountOf 0': 'view' } },
)
