// The figures in the README of `examples/raft`: its failover time and the CPU time of a write, beside etcd.
import { spawnSync } from 'node:child_process'
import { setMaxListeners } from 'node:events'
import { setTimeout as sleep } from 'node:timers/promises'
import { buildExample } from '../build-example.ts'
import { type Effort, QUICK, summarize } from '../harness.ts'
import { kill, runDirectory, whenReady } from '../mtls/side.ts'
import { cpuMs } from '../process-use.ts'
import { type Area, type Row, valueRow } from '../row.ts'
import { MEMBERS, type RaftSide, startEtcd, startExample } from './sides.ts'

/** etcd holds a write that it has sent to a dead leader for seven seconds. So the client sends further ones meanwhile. */
const REPEAT_MS = 250
const IDLE_SECONDS = 5

async function findLeader(side: RaftSide): Promise<number> {
  return await whenReady(async () => {
    for (const member of MEMBERS) if (await side.isLeader(member)) return member
    throw new Error(`${side.name} has no leader`)
  })
}

async function measureCpuMs(side: RaftSide, work: () => Promise<unknown>): Promise<number> {
  const total = (): number => side.processes.reduce((sum, { pid }) => sum + (cpuMs(pid!) ?? Number.NaN), 0)
  const before = total()
  await work()
  return total() - before
}

/** Returns the CPU time of one write in all three members. One client writes 100 bytes under new names. */
async function measureWrite(side: RaftSide, prefix: string, count: number): Promise<number> {
  const leader = await findLeader(side)
  const write = async (): Promise<void> => {
    for (let number = 0; number < count; number += 1) await side.put(leader, `${prefix}${number}`)
  }
  return (await measureCpuMs(side, write)) / count
}

/** Returns the time from the leader's death to the first write that another member confirms. */
async function measureFailover(side: RaftSide): Promise<number> {
  const leader = await findLeader(side)
  const follower = (leader + 1) % MEMBERS.length
  const killedAt = performance.now()
  await kill(side.processes[leader]!)
  const attempts: Promise<boolean>[] = []
  const ended = new AbortController()
  setMaxListeners(0, ended.signal)
  for (let isWritten = false; !isWritten;) {
    if (performance.now() - killedAt > 60_000) throw new Error(`${side.name} elects no leader`)
    attempts.push(side.put(follower, 'failover', ended.signal).then(Boolean))
    isWritten = await Promise.any([...attempts, sleep(REPEAT_MS, false)])
  }
  ended.abort()
  const failoverMs = performance.now() - killedAt
  await side.start(leader)
  return failoverMs
}

async function* measure(side: RaftSide, effort: Effort): AsyncGenerator<Row> {
  const [writes, kills] = effort === QUICK ? [100, 3] : [500, 20]
  await measureWrite(side, 'warm', writes)
  yield valueRow('CPU time of a write, in all members', side.name, await measureWrite(side, 'key', writes), 'ms')
  const idleMs = await measureCpuMs(side, async () => await sleep(IDLE_SECONDS * 1000))
  yield valueRow('CPU time of an idle second, in all members', side.name, idleMs / IDLE_SECONDS, 'ms')

  const times: number[] = []
  while (times.length < kills) times.push(await measureFailover(side))
  yield valueRow(`failover, median of ${kills}`, side.name, summarize(times).median, 'ms')
  yield valueRow(`failover, longest of ${kills}`, side.name, Math.max(...times), 'ms')
}

export const cluster: Area = async function* (effort) {
  using directory = runDirectory()
  {
    await using side = await startExample(buildExample('raft'), directory.path)
    yield* measure(side, effort)
  }
  if (spawnSync('etcd', ['--version']).status !== 0) {
    yield { job: 'a write and a failover', versus: 'etcd', absent: 'no etcd (Debian package etcd-server)' }
    return
  }
  await using side = await startEtcd(directory.path)
  yield* measure(side, effort)
}
