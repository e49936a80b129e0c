import { memoryEtcd, type WriteTurn } from 'leastwise/raftlog-etcd'
import { expect, it, onTestFinished } from 'vitest'
import { manualClock } from '../../../../test/support/manual-clock.ts'
import { createWriteTurns } from '../../../packages/manager/src/stores/shared/write-turns.ts'

function scene() {
  const clock = manualClock()
  const etcd = memoryEtcd({ clock })
  const stop = new AbortController()
  onTestFinished(() => stop.abort())
  const started: string[] = []
  const manager = () => {
    const client = etcd.connect()
    const turns = createWriteTurns(client, { key: '/turns/', end: '/turns0' }, clock)
    turns.follow(stop.signal).catch(() => undefined)
    return { client, begin: turns.begin }
  }
  const attempt = async (turn: WriteTurn, name = ''): Promise<void> => {
    turn.beforeAttempt(stop.signal).then(
      () => started.push(name),
      (error: unknown) => started.push((error as { code: string }).code),
    )
    await clock.advance(1)
  }
  /** Begins a write that has lost one conflict. Its next attempt stores a ticket. */
  const losing = async (of = manager()): Promise<WriteTurn> => {
    const turn = of.begin()
    await attempt(turn)
    await attempt(turn)
    await clock.advance(500)
    started.length = 0
    return turn
  }
  return { clock, etcd, started, manager, attempt, losing }
}

it('writes that keep losing conflicts go first, in the order of their tickets', async () => {
  const { clock, started, manager, attempt, losing } = scene()
  const [near, far, farther] = [manager(), await losing(), await losing()]
  await attempt(far, 'far')
  await attempt(farther, 'farther')
  await attempt(near.begin(), 'near')
  await clock.advance(10_000)
  expect(started).toEqual(['far'])
  await far[Symbol.asyncDispose]()
  await clock.advance(1)
  expect(started).toEqual(['far', 'farther'])
  await farther[Symbol.asyncDispose]()
  await clock.advance(1)
  expect(started).toEqual(['far', 'farther', 'near'])
})

it('the ticket of a dead manager stops the others only until its lease expires', async () => {
  const { clock, etcd, started, manager, attempt, losing } = scene()
  const [near, dead] = [manager(), manager()]
  await attempt(await losing(dead), 'dead')
  await dead.client.close()
  await attempt(near.begin(), 'near')
  expect(started).toEqual(['dead'])
  await clock.advance(6000)
  etcd.tick()
  await clock.advance(1)
  expect(started).toEqual(['dead', 'near'])
})

it('a write that still loses after a minute fails with LOG_CONFLICT', async () => {
  const { clock, started, attempt, losing } = scene()
  const turn = await losing()
  await clock.advance(60_000)
  await attempt(turn)
  expect(started).toEqual(['LOG_CONFLICT'])
})
