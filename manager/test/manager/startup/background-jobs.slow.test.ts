import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { openManager, openNode } from 'leastwise'
import { expect, it } from 'vitest'
import { tempDir } from '../../../../test/support/temp-dir.ts'
import { until } from '../../../../test/support/until.ts'

it('two failing background jobs are reported with their names, and the manager keeps running', async () => {
  const directory = tempDir()
  const failures = new Map<string | undefined, string>()
  // A snapshot cannot store this state, because it is large and holds a number that is not plain data.
  const mean = {
    initial: { padding: 'x'.repeat(50_000), mean: 0 },
    decide: (_state: unknown, note: string) => [note],
    evolve: (state: object) => ({ ...state, mean: Number.NaN }),
  }
  await using manager = await openManager({
    directory: join(directory, 'manager'),
    listen: '127.0.0.1:0',
    state: { mean },
    onEvent: (event) => {
      if (event.event === 'background-failed') failures.set(event.job, event.code)
    },
  })
  // The times of last contact cannot be saved, because a directory has the name of their temporary file.
  mkdirSync(join(directory, 'manager/state/sightings.new'))
  const { token } = await manager.tokens.create({ role: 'worker' })
  await using _node = await openNode({ directory: join(directory, 'node'), managers: [manager.address], token })
  for (let count = 0; count < 10; count += 1) await manager.commit('mean', 'measured')

  await until('both jobs have failed', () => failures.size === 2)
  expect(Object.fromEntries(failures)).toEqual({ 'last-seen': 'ERR_FS_EISDIR', 'own-state': 'STATE_NOT_KEPT' })
  await manager.tokens.create({ role: 'worker' })
})
