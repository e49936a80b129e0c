import { planIsolation } from 'leastwise/secrets/node/parts'
import {
  assignmentsOf,
  catalogueHistory,
  completeSet,
  createHold,
  decodeCatalogueEvent,
  encodeCatalogueEvent,
  memoryMount,
  planDelivery,
  Secret,
  type SecretCatalogueEvent,
  secretCatalogue,
  withdraw,
} from 'leastwise/secrets/parts'
import { describe, expect, it } from 'vitest'
import { inspectSecret } from '../../../../packages/secrets/src/catalogue/catalogue-queries.ts'
import { checkReach } from '../../../../packages/secrets/src/catalogue/reach.ts'
import { checkFiles } from '../../../../packages/secrets/src/delivery/delivery-plan.ts'
import { checkTarget } from '../../../../packages/secrets/src/reference.ts'
import { parseSecretName } from '../../../../packages/secrets/src/secret-name.ts'
import {
  bytesOf,
  createSecret,
  driveCatalogue,
  grantTask,
} from '../../../packages/secrets/catalogue/catalogue-driver.ts'

const catalogue = driveCatalogue()
catalogue.run(createSecret('s1', 'db'))
catalogue.run(grantTask('t1', 'n1', 's1'))
const state = catalogue.state()
const set = completeSet(assignmentsOf(state, 'n1'))

const NOT_BYTES = [
  '1234',
  4,
  [1, 256],
  ['1'],
  { 0: 1 },
  new DataView(new ArrayBuffer(2)),
  new Uint16Array(2),
  null,
  undefined,
]
const NOT_VALUES = NOT_BYTES.filter((value) => typeof value !== 'string')
const NOT_IDS = [Number.NaN, ['a'], bytesOf('a'), null, undefined]
const NOT_STRINGS = [5, ...NOT_IDS]
const NOT_TIMES = [new Date(0), '1000', 1000n, null, undefined]
const NOT_NUMBERS = ['1', 1n, null]

const reference = { secretId: 's1', target: 'a', uid: null, gid: null, mode: 0o400 }
const create = createSecret('s2', 'other')
const update = { type: 'update', id: 's1', value: bytesOf('new'), now: 2000 }
const grant = grantTask('t2', 'n1', 's1')

describe('a value of a wrong type from plain JavaScript', () => {
  it.each<readonly [string, object, readonly unknown[]]>([
    ['type', create, ['Create', undefined]],
    ['value', create, NOT_VALUES],
    ['id', create, NOT_IDS],
    ['name', create, NOT_IDS],
    ['now', create, NOT_TIMES],
    ['labels', create, ['a', ['a'], { a: {} }, { a: undefined }, new Map([['a', 'b']]), null]],
    ['zones', create, ['eu', [undefined], [['eu']]]],
    ['value', update, NOT_VALUES],
    ['now', update, NOT_TIMES],
    ['expiresAt', update, [new Date(9000), '9000']],
    ['keep', update, NOT_NUMBERS],
    ['next', update, ['false']],
    ['version', { type: 'update-labels', id: 's1', labels: {}, version: 1, now: 1 }, NOT_NUMBERS],
    ['now', { type: 'clear-up', now: 1 }, NOT_TIMES],
    ['taskId', grant, NOT_IDS],
    ['nodeId', grant, NOT_IDS],
    [
      'references',
      grant,
      ['', ...[{ target: undefined }, { secretId: null }, { version: null }].map((one) => [{ ...reference, ...one }])],
    ],
    ['taskId', { type: 'release', taskId: 't1' }, NOT_IDS],
    ['nodeId', { type: 'release-node', nodeId: 'n1' }, NOT_IDS],
  ])('in the field %s of a command gives a TypeError (%#)', (field, command, values) => {
    expect(() => secretCatalogue.decide(state, command as never)).not.toThrow()
    for (const value of values)
      expect(() => secretCatalogue.decide(state, { ...command, [field]: value } as never)).toThrow(TypeError)
  })

  const request = {
    deliveryRoot: '/dev/shm/a',
    taskId: 't1',
    command: 'true',
    args: [],
    env: {},
    user: { uid: 1, gid: 1 },
  }
  const asRoot = {
    root: true,
    levels: ['uid'],
    runSecrets: false,
    programs: { unshare: null, setpriv: null, mount: null, sh: null },
  } as const

  it.each<readonly [string, (value: never) => unknown, readonly unknown[]]>([
    ['new Secret', (value) => new Secret(value), [...NOT_VALUES, [1, 2], new ArrayBuffer(2)]],
    ['Secret.copyOf', (value) => Secret.copyOf(value), NOT_BYTES],
    ['inspectSecret', (value) => inspectSecret(state, value), NOT_IDS],
    ['assignmentsOf', (value) => assignmentsOf(state, value), NOT_IDS],
    ['parseSecretName', parseSecretName, NOT_IDS],
    ['checkTarget', checkTarget, NOT_IDS],
    ['checkReach', (value) => checkReach({ services: [value] }), NOT_STRINGS],
    ['checkFiles', (value) => checkFiles('t1', [{ ...reference, name: 'a', value }]), ['a', bytesOf('a')]],
    ['planDelivery', (value) => planDelivery('t1', [reference], value), [1000, {}, { uid: 1000 }, undefined]],
    [
      'planIsolation',
      (value) => planIsolation(asRoot, { ...request, user: value }),
      [1000, {}, { uid: '1', gid: '1' }],
    ],
    ['withdraw', async (value) => await withdraw(memoryMount(), value), NOT_IDS],
    ['hold.release', (value) => createHold().release(value), NOT_IDS],
  ])('gives a TypeError in %s', async (_name, call, values) => {
    for (const value of values) await expect(Promise.resolve(value as never).then(call)).rejects.toThrow(TypeError)
  })

  it('in an event that went through JSON stops the replay', () => {
    const updated = secretCatalogue.decide(state, update as never)
    for (const event of [catalogue.log[0], updated[0], { type: 'unknown' }])
      expect(() => secretCatalogue.evolve(state, JSON.parse(JSON.stringify(event)) as never)).toThrow(TypeError)
  })

  it('in an assignment set leaves the hold as it was', () => {
    const hold = createHold()
    hold.apply(set)
    const task = (secretIds: unknown): unknown => ({
      action: 'update',
      item: { kind: 'task', task: { id: 't2', secretIds } },
    })
    for (const wrong of [
      JSON.parse(JSON.stringify(set)),
      { ...set, resultsIn: null },
      { ...set, changes: [task('s1')] },
    ])
      expect(() => hold.apply(wrong as never)).toThrow(TypeError)
    expect([hold.ids(), hold.tasks().map(({ id }) => id)]).toEqual([['s1'], ['t1']])
  })
})

describe('a value from plain JavaScript that converts without loss', () => {
  const replay = (events: readonly unknown[]) =>
    (events as readonly SecretCatalogueEvent[]).reduce(secretCatalogue.evolve, secretCatalogue.initial)

  it.each([[[1, 2]], [Uint8Array.of(1, 2).buffer]])(
    'is taken as a value, in a command and in an event: %o',
    (value) => {
      const [event] = secretCatalogue.decide(secretCatalogue.initial, { ...create, value } as never)
      // An update to the present value gives no event.
      const sameValue = { ...update, id: 's2', value: Uint8Array.of(1, 2) }
      for (const stored of [event, { ...event, value }])
        expect(secretCatalogue.decide(replay([stored]), sameValue as never)).toEqual([])
      expect(secretCatalogue.decide(state, { ...update, value } as never)).toMatchObject([
        { value: Uint8Array.of(1, 2) },
      ])
    },
  )

  it('is kept as an id or a label, from the command through the stored event to the task', async () => {
    const { run, log } = driveCatalogue()
    const [id, taskId, nodeId] = [5, 17, 3] as unknown as readonly [string, string, string]
    run({ ...createSecret(id, 'db'), labels: { shard: 1, isLive: true } } as never)
    run({ ...grant, taskId, nodeId, references: [{ ...reference, secretId: id }] } as never)
    const stored = replay([...catalogueHistory(replay(log))].map(encodeCatalogueEvent).map(decodeCatalogueEvent))
    expect(inspectSecret(stored, id)).toMatchObject({ id, labels: { shard: 1, isLive: true } })
    const hold = createHold()
    expect(hold.apply(completeSet(assignmentsOf(stored, nodeId))).updated).toMatchObject([{ id: taskId }])
    await hold.reader(taskId).read(id, { signal: new AbortController().signal })
    hold.release(taskId)
    expect(hold.ids()).toEqual([])
    expect(secretCatalogue.decide(stored, { type: 'release-node', nodeId })).toEqual([
      { type: 'task-released', taskId },
    ])
  })
})

describe('the options of a reader and of an exchange', () => {
  const { signal } = new AbortController()
  const hold = createHold()
  hold.apply(set)

  it.each<[string, (options: never) => Promise<unknown>]>([
    ['reader.read', async (options) => await hold.reader('t1').read('s1', options)],
    ['mount.exchange', async (options) => await memoryMount().exchange('t1', [], options)],
  ])('are checked by %s', async (name, call) => {
    await expect(call({ signal, timeoutMs: 1 } as never)).rejects.toThrow(`${name} has no option "timeoutMs"`)
    await expect(call({} as never)).rejects.toThrow(`${name}: signal must be an AbortSignal`)
  })
})
