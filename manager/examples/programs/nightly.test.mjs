// A job for each night that gets the password of a database, and its test, in which three nights take a moment.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createTestbed } from 'leastwise/testing'

const HOUR_MS = 60 * 60 * 1000
const DAY_MS = 24 * HOUR_MS

/** Gives the end of each night's task. Outside of tests, `clock` is `{ now: Date.now, sleep: setTimeout }`, with `setTimeout` of `node:timers/promises`. */
async function* nightlyDumps(manager, clock) {
  for (;;) {
    const sinceTwo = (clock.now() - 2 * HOUR_MS) % DAY_MS
    await clock.sleep(DAY_MS - sinceTwo)
    const dump = { spec: { job: 'dump' }, secrets: { password: 'db-password' } }
    const task = await manager.tasks.create(dump, { readyWithinMs: HOUR_MS })
    yield await manager.tasks.ended(task.id)
  }
}

test('dumps the database each night at two', async () => {
  const bed = createTestbed()
  const manager = await bed.openManager({ directory: 'manager', listen: '127.0.0.1:0' })
  await manager.secrets.create({ name: 'db-password', value: 'correct horse' })
  const { token } = await manager.tokens.create({ role: 'worker' })
  const worker = await bed.openNode({ directory: 'worker', managers: [manager.address], token })
  worker.run((task) => ({ message: `dumped with a password of ${task.secret('password').length} bytes` }))

  const nights = nightlyDumps(manager, bed)
  for (let night = 0; night < 3; night++) {
    const dump = nights.next()
    await bed.advance(DAY_MS)
    assert.equal((await dump).value.message, 'dumped with a password of 13 bytes')
  }
  await bed.close()
})
