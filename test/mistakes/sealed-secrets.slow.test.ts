import { openReaderKey } from 'leastwise/trust/node'
import { createSealingZone } from '../blocks/trust/sealing-support.ts'
import { DAY_MS, newId } from './support/cluster.ts'
import { decision } from './support/decision.ts'

async function sealValues() {
  const zone = await createSealingZone()
  const former = await zone.seal('card', 'the former value')
  const file = await zone.seal('card', 'the current value')
  const other = await zone.seal('card-test', 'another value')
  const key = await openReaderKey(zone.readerKey)
  const good = { repository: await zone.verified(), name: 'card', file, now: Date.now() }
  const run = async (given: typeof good) => await key.verify(given.repository, given.name, given.file, given.now)()
  return { ...zone, former, other, good, run }
}

type Change = (sealed: Awaited<ReturnType<typeof sealValues>>) => object

for (const [what, changeOf] of Object.entries<Change>({
  'a former value': ({ former }) => ({ file: former }),
  'the value of another secret': ({ other }) => ({ file: other }),
  'a value after its metadata has expired': () => ({ now: Date.now() + 9000 * DAY_MS }),
}))
  decision(`a reader key does not open ${what}`, async () => {
    const sealed = await sealValues()
    return { bad: { ...sealed.good, ...changeOf(sealed) }, good: sealed.good, run: sealed.run }
  })

decision('publisher.removeReader ends a reader key', {
  bad: { zone: 'pay', name: 'pool' },
  good: { name: 'spare' },
  run: async (reader) => {
    const { publisher, readerKey, verified } = await createSealingZone()
    if (reader.name === 'spare') await publisher.addReader(reader)
    await publisher.removeReader(reader)
    const key = await openReaderKey(readerKey)
    key.check(await verified())
  },
})

decision('publisher.seal ends the former value', async () => {
  const { publisher, seal, verified, good, run } = await sealValues()
  return {
    bad: { next: false },
    good: { next: true },
    run: async (options) => {
      const name = newId()
      const file = await seal(name, 'the leaked value')
      await publisher.seal({ zone: 'pay', name, value: 'the new value', ...options })
      return await run({ ...good, repository: await verified(), name, file })
    },
  }
})
