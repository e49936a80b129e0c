import * as secrets from 'leastwise/secrets/parts'
import { checkPlace, checkReach } from '../../packages/secrets/src/catalogue/reach.ts'
import { DAY_MS, HOUR_MS, now, signal } from './support/cluster.ts'
import { decision } from './support/decision.ts'
import { IN_SECONDS, optional } from './support/reasons.ts'

const { initial, decide, evolve } = secrets.secretCatalogue
const apply = (first: typeof initial, ...commands: secrets.SecretCatalogueCommand[]) =>
  commands.reduce((state, command) => decide(state, command).reduce(evolve, state), first)

const reference = { secretId: 'db', target: 'db', uid: null, gid: null, mode: 0o400 }
const create = { type: 'create', id: 'db', name: 'db', value: Buffer.from('first'), labels: {}, now } as const
const update = { type: 'update', id: 'db', value: Buffer.from('second'), now } as const
const grant = { type: 'grant', taskId: '7', nodeId: 'one', references: [reference] } as const
const created = apply(initial, create)
const granted = apply(created, grant)
const isAssigned = (state: typeof initial, nodeId: string) => secrets.assignmentsOf(state, nodeId).secrets.length > 0

for (const place of ['zone', 'service'] as const) {
  const field = `${place}s`
  const [bad, good] = [{ [field]: ['web-pay'] }, { [field]: ['web'] }]
  const inWeb = { ...grant, [place]: 'web' }

  decision(`a new secret reaches no other ${place}`, {
    bad,
    good,
    run: (reach) => apply(initial, { ...create, ...reach }, inWeb),
    foreign: { expiresAt: now + HOUR_MS },
    accepts: { [`${field}: omitted`]: 'optional' },
  })

  decision(`a secret from a stored event reaches no other ${place}`, {
    bad,
    good: { [field]: '{shop,web}' },
    run: (reach) => apply(evolve(initial, { ...decide(initial, create)[0]!, ...reach }), inWeb),
    more: { [`${field}: Buffer`]: { [field]: Buffer.from('["web-pay"]') } },
    accepts: optional(field),
  })

  decision(`a grant in another ${place} is refused`, {
    bad: { [place]: 'web' },
    good: { [place]: 'web-pay' },
    run: (where) => apply(initial, { ...create, ...bad }, { ...grant, ...where }),
  })

  decision(`checkPlace refuses another ${place}`, {
    bad: { reach: bad, task: { [place]: 'web' } },
    good: { reach: good },
    run: ({ reach, task }) => checkPlace(reach, task),
  })

  decision(`checkReach keeps the limit to a ${place}`, {
    bad: { reach: bad },
    good: { reach: {} },
    run: ({ reach }) => !(field in checkReach(reach)),
  })
}

decision('an expired value is not granted', {
  bad: { expiresAt: now + HOUR_MS, now: now + DAY_MS },
  good: { now },
  run: ({ now: at, ...expiry }) => apply(created, { ...update, ...expiry }, { ...grant, now: at }),
  accepts: { 'expiresAt: omitted': 'optional', ...IN_SECONDS },
})

decision('an expired value from a stored event is not granted', {
  bad: { expiresAt: now + HOUR_MS },
  good: { expiresAt: new Date(now + 2 * DAY_MS).toISOString() },
  run: (expiry) =>
    apply(evolve(created, { ...decide(created, update)[0]!, ...expiry }), { ...grant, now: now + DAY_MS }),
  accepts: optional('expiresAt'),
})

decision('assignmentsOf gives another node nothing', {
  bad: { state: granted, nodeId: 'one-more' },
  good: { nodeId: 'one' },
  run: ({ state, nodeId }) => isAssigned(state, nodeId),
})

decision('a released node loses its secrets', {
  bad: { type: 'release-node' as const, nodeId: 'one' },
  good: { nodeId: 'two' },
  run: (command) => isAssigned(apply(granted, command), 'one'),
})

const RELEASE = {
  good: { taskId: '8' },
  more: { 'taskId: number': { taskId: 7 } },
} as const

decision('a released task loses its secrets', {
  ...RELEASE,
  bad: { type: 'release' as const, taskId: '7' },
  run: (command) => isAssigned(apply(granted, command), 'one'),
})

decision('a stored release takes the secrets from its task', {
  ...RELEASE,
  bad: { type: 'task-released' as const, taskId: '7' },
  accepts: { 'taskId: empty': 'unknownId' },
  run: (event) => isAssigned(evolve(apply(granted, { ...grant, taskId: '8', nodeId: 'two' }), event), 'one'),
})

const held = secrets.createHold()
held.apply(secrets.completeSet(secrets.assignmentsOf(granted, 'one')))

decision("a task cannot read another task's secret", {
  bad: { taskId: '77' },
  good: { taskId: '7' },
  run: async ({ taskId }) => await held.reader(taskId).read('db', { signal }),
})

decision('other users cannot read a delivered file', {
  bad: reference,
  good: { mode: 0o444 },
  run: async (given) => {
    const mount = secrets.memoryMount()
    await secrets.deliver(mount, secrets.planDelivery('7', [given], null), held.reader('7'), { signal })
    return (mount.files('7')!.get('db')!.mode & 0o044) !== 0
  },
})
