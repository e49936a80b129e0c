// A state of your own in the manager's log. Version 2 of its decider counts cents in place of euros.
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { openManager } from 'leastwise'

const [, , directory = 'data'] = process.argv
const place = { directory: join(directory, 'manager'), listen: '127.0.0.1:0' }

const inEuros = {
  initial: 0,
  decide: (_sum, euros) => {
    if (euros < 0) throw new Error('the amount is negative')
    return [euros]
  },
  evolve: (sum, euros) => sum + euros,
}
const first = await openManager({ ...place, state: { sales: inEuros } })
assert.equal(await first.commit('sales', 2), 2) // resolves when the event is durable
await assert.rejects(first.commit('sales', -1), /negative/) // nothing has changed
await first.close()

const inCents = {
  version: 2,
  previous: inEuros, // applies the stored events of version 1
  migrate: (euros) => ({ cents: euros * 100 }), // converts the state of version 1
  initial: { cents: 0 },
  decide: (_sum, cents) => [{ cents }],
  evolve: (sum, event) => ({ cents: sum.cents + event.cents }),
}
const second = await openManager({ ...place, state: { sales: inCents } })
assert.deepEqual(second.state('sales'), { cents: 200 })
assert.deepEqual(await second.commit('sales', 5), { cents: 205 })
await second.close()
