import { randomBytes } from 'node:crypto'
import { createUnlockKey, openManager, restoreManager } from 'leastwise'
import { memoryStore } from 'leastwise/identity/node'
import { expect, it } from 'vitest'
import { DAMAGES, damagingStore } from '../../../../test/support/damaging-store.ts'
import { tempDir } from '../../../../test/support/temp-dir.ts'
import { until } from '../../../../test/support/until.ts'
import { collectWarnings } from '../../../../test/support/warnings.ts'

const listen = '127.0.0.1:0'
const unlockKey = createUnlockKey()
const NAMES = ['a', 'b', 'c', 'd']

async function createSecrets({ secrets }: Pick<Awaited<ReturnType<typeof openManager>>, 'secrets'>): Promise<void> {
  for (const name of NAMES) await secrets.create({ name, value: randomBytes(30_000) })
}

it('a manager keeps its older records if a column cuts its snapshot', async () => {
  collectWarnings()
  const { store, setDamage, isDamaged, repair } = damagingStore()
  const options = { store: { ...store, pollMs: 400 }, unlockKey, listen }
  setDamage(DAMAGES['cuts at 64 KiB'])
  const manager = await openManager(options)
  await createSecrets(manager)
  await manager.secrets.create({ name: 'removed', value: 'heron' })
  await Promise.allSettled([manager.secrets.remove('removed')])
  await until('a cut snapshot', () => isDamaged() || null)
  await Promise.allSettled([manager.close()])
  await expect(openManager(options)).rejects.toThrow('checkStore')
  repair()
  await using repaired = await openManager(options)
  expect(repaired.secrets.list()).toHaveLength(NAMES.length)
})

it('a move into a column that cuts records rejects, and can be repeated with another store', async () => {
  collectWarnings()
  const directory = tempDir()
  const manager = await openManager({ directory, listen })
  await createSecrets(manager)
  await manager.close()
  const faulty = damagingStore()
  faulty.setDamage(DAMAGES['cuts at 64 KiB'])
  await expect(restoreManager({ directory, store: faulty.store, unlockKey })).rejects.toThrow('checkStore')
  const store = memoryStore()
  await restoreManager({ directory, store, unlockKey })
  await using moved = await openManager({ store, unlockKey, listen })
  expect(moved.secrets.list()).toHaveLength(NAMES.length)
})
