import { execFile } from 'node:child_process'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { type Contestant, race, ratio, summarize } from '@leastwise/bench/harness'
import type { Area } from '@leastwise/bench/row'
import { COMMAND, startOurs } from '../scale/managers.ts'

/** The least that any command does: it sends one request to the manager's socket, and prints the answer. */
const BARE_REQUEST = `require('node:http')
  .request({ socketPath: process.argv[1], method: 'POST', path: '/status' }, (answer) => answer.pipe(process.stdout))
  .end('{}')`

const nodeWith = (name: string, ...args: readonly string[]): Contestant => ({
  name,
  units: 1,
  run: async () => {
    // Node would parse the extra certificates at each start.
    await promisify(execFile)(process.execPath, args, { env: { ...process.env, NODE_EXTRA_CA_CERTS: '' } })
  },
})

/** The time from the start of `leastwise status` to its exit. Health checks run that command often. */
export const status: Area = async function* (effort) {
  const manager = await startOurs()
  try {
    const contestants = [
      nodeWith('an empty Node', '-e', ''),
      nodeWith('leastwise status', COMMAND, 'status', '--data', manager.data),
      nodeWith('one request with node:http', '-e', BARE_REQUEST, join(manager.data, 'operator.sock')),
    ]
    const [empty, ...others] = await race(contestants, { ...effort, sliceMs: 2 * effort.sliceMs })
    const emptyMs = 1000 / summarize(empty!.rates).median
    for (const [at, standing] of others.entries()) {
      const ms = 1000 / summarize(standing.rates).median
      const { median: value, spread } = ratio(empty!, standing)
      const [job, versus] = [`${standing.name}, ${ms.toFixed(0)} ms`, `${empty!.name}, ${emptyMs.toFixed(0)} ms`]
      yield { job, versus, value, spread, median: ms, unit: 'of it', ...(at === 0 ? { atMost: 2.8 } : {}) }
    }
  } finally {
    await manager.stop()
  }
}
