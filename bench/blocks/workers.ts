import { EventEmitter, once, setMaxListeners } from 'node:events'
import { setTimeout as pause } from 'node:timers/promises'
import { memoryStore, openIdentity } from 'leastwise/identity/node'
import { receiveSecrets } from 'leastwise/secrets/node'
import { summarize } from '../harness.ts'
import { startServer } from '../mtls/our-side.ts'
import { runDirectory } from '../mtls/side.ts'
import { type Area, valueRow } from '../row.ts'

const WORKERS = Number(process.env['BENCH_NODES'] ?? 1000)
const JOINS_AT_ONCE = 16

/** Opens the workers in this process. Each has its own identity and its own TLS connection. */
async function openFleet(invitation: { readonly url: string; readonly token: string }) {
  const [stop, starts] = [new AbortController(), new EventEmitter()]
  setMaxListeners(0, stop.signal)
  const [nodeIds, ends] = [[] as string[], [] as Promise<unknown>[]]
  const run = ({ taskId }: { readonly taskId: string }): unknown => starts.emit(taskId, Number(process.hrtime.bigint()))
  let left = WORKERS
  const joinInTurn = async (): Promise<void> => {
    while ((left -= 1) >= 0) {
      const identity = await openIdentity({ store: memoryStore(), ...invitation })
      nodeIds.push(identity.nodeId)
      ends.push(receiveSecrets({ identity, run, signal: stop.signal }).finally(() => void identity.close()))
    }
  }
  await Promise.all(Array.from({ length: JOINS_AT_ONCE }, joinInTurn))
  const close = async (): Promise<void> => {
    stop.abort()
    await Promise.all(ends)
  }
  return { nodeIds, starts, [Symbol.asyncDispose]: close }
}

/** The start of a task among many real workers, each with `url` and `receiveSecrets`. */
export const workers: Area = async function* (effort) {
  using run = runDirectory()
  await using server = await startServer(run.path)
  const { token } = await server.call('invite')
  await using fleet = await openFleet({ url: `https://127.0.0.1:${server.port}`, token })
  await pause(20 * effort.sliceMs)
  const times: number[] = []
  for (let at = 0; at < effort.sliceMs; at += 1) {
    const started = once(fleet.starts, `task-${at}`) as Promise<[number]>
    const calledAt = await server.call('grant', `task-${at}`, fleet.nodeIds[at % WORKERS]!)
    times.push(((await started)[0] - calledAt) / 1e6)
    // The task has ended, and its release must not delay the next grant.
    await pause(20)
  }
  const { median, spread } = summarize(times)
  yield {
    ...valueRow(`from \`grant\` to the running task, ${WORKERS} workers`, 'elapsed time', median, 'ms', 10),
    spread,
  }
}
