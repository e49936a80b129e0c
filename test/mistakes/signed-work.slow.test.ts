import { admit, admitManager, createTrust, findTarget, type PublicKey, type TrustParts } from 'leastwise/trust'
import { forge } from '../blocks/trust/forge.ts'
import { createSealingZone } from '../blocks/trust/sealing-support.ts'
import { DAY_MS } from './support/cluster.ts'
import { decision } from './support/decision.ts'
import { IN_SECONDS, optional } from './support/reasons.ts'

const LATE = Date.now() + 9000 * DAY_MS
const work = { command: ['/bin/backup'], may: { secrets: ['db-*'] }, zone: 'pay' }
const task = { image: null, command: work.command, wants: { secrets: ['db-1'] }, fields: {}, isRunning: false }
const SIGNED_MANAGER = 'a'.repeat(64)

async function publish() {
  const made = await createSealingZone()
  await made.publisher.sign({ backup: work })
  await made.publisher.setPolicy({ rules: [{ signers: ['targets'] }], managers: [SIGNED_MANAGER] })
  return { ...made, repository: await made.verified() }
}

for (const [what, change, accepts] of [
  ['unsigned work', { command: ['/bin/sh'] }, {}],
  ['work after its metadata has expired', { now: LATE }, {}],
  ['work in another zone', { zone: 'pa' }, {}],
  [
    'a secret that the signers have not permitted',
    { wants: { secrets: ['root'] } },
    { 'wants.secrets: omitted, empty': 'optional' },
  ],
  ['a variable that the signers have not permitted', { fields: { env: { LD_PRELOAD: 'x' } } }, optional('fields')],
] as const)
  decision(`admit denies ${what}`, async () => {
    const { repository } = await publish()
    const good = { ...task, zone: 'pay', now: Date.now() }
    return {
      bad: { ...good, ...change },
      good,
      run: ({ zone, now, ...given }) => admit(repository, given, { zone }, now).allowed,
      nested: ['wants'],
      foreign: { wants: new Map([['secrets', ['root']]]) },
      accepts,
    }
  })

decision('admitManager refuses a manager that is not signed', async () => {
  const { repository } = await publish()
  return {
    bad: { key: SIGNED_MANAGER.slice(1), now: Date.now() },
    good: { key: SIGNED_MANAGER },
    run: ({ key, now }) => admitManager(repository, key, now),
  }
})

decision('findTarget refuses expired metadata', async () => {
  const { repository } = await publish()
  return { bad: { now: LATE }, good: { now: Date.now() }, run: ({ now }) => findTarget(repository, 'backup', now) }
})

async function refresh(change: (parts: TrustParts) => Partial<TrustParts>) {
  const made = forge('tuf')
  made.publish()
  return await (await createTrust(made.pinned(), { ...made.parts, ...change(made.parts) })).refresh()
}

decision('trust.refresh refuses expired metadata', {
  bad: { now: LATE },
  good: { now: forge('tuf').parts.now() },
  run: async ({ now }) => await refresh(() => ({ now: () => now })),
  more: { 'now: empty': { now: '' } },
  accepts: IN_SECONDS,
})

decision("trust.refresh refuses a signature that the host's key refuses", {
  bad: { verify: () => false },
  good: { verify: () => true },
  run: async ({ verify }) =>
    await refresh(({ keys }) => ({
      keys: { openKey: (written): PublicKey => ({ ...keys.openKey(written)!, verify }) },
    })),
})

decision('publisher.sign keeps work from other zones', async () => {
  const { publisher, verified } = await publish()
  return {
    bad: { zone: 'web-pay' },
    good: { zone: 'web' },
    run: async (limit) => {
      await publisher.sign({ backup: { command: work.command, may: work.may, ...limit } })
      return admit(await verified(), task, { zone: 'web' }, Date.now()).allowed
    },
    accepts: { 'zone: omitted': 'optional' },
  }
})

for (const [field, bad, good] of [
  ['zones', ['web-pay'], ['pay']],
  ['maxAgeMs', 1000, DAY_MS],
  ['may', { secrets: ['other'] }, work.may],
] as const)
  decision(`publisher.setPolicy limits work by ${field}`, async () => {
    const { publisher, verified } = await publish()
    return {
      bad: { [field]: bad },
      good: { [field]: good },
      run: async (limit) => {
        await publisher.setPolicy({ rules: [{ signers: ['targets'], ...limit }] })
        return admit(await verified(), task, { zone: 'pay' }, Date.now() + 2000).allowed
      },
      accepts: { [`${field}: omitted`]: 'optional' },
    }
  })

decision('publisher.sign ties work to the content of its files', async () => {
  const { publisher, verified } = await publish()
  const files = { '/bin/backup': 'b'.repeat(64) }
  return {
    bad: { files: { '/bin/backup': 'c'.repeat(64) } },
    good: { files },
    run: async (limit) => {
      await publisher.sign({ backup: { ...work, ...limit } })
      return admit(await verified(), { ...task, files }, { zone: 'pay' }, Date.now()).allowed
    },
    nested: ['files'],
    accepts: {
      'files: omitted': 'optional',
      'files./bin/backup: omitted': 'optional',
    },
  }
})
