import { existsSync, readFileSync, rmSync, statfsSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { generateUnlockKey } from 'leastwise/tokens/node'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { buildProgram, filesOf } from '../../support/build-program.ts'
import { until } from '../../support/until.ts'
import {
  type Answer,
  command,
  type ExampleProcess,
  joined,
  listening,
  reports,
  rotated,
  startExample,
} from '../support/example-cluster.ts'
import { describePeer, needs } from '../support/needs.ts'
import { startPostgres, type TestPostgres } from '../support/postgres.ts'

const TMPFS_MAGIC = 0x01021994
const KILLS = 50
const SEED = Number(process.env['KILL_SEED'] ?? 1)
/** For a busy machine. */
const TIMEOUT_MS = 600_000

/** Returns a function that gives whole numbers below its argument. */
function seeded(seed: number): (below: number) => number {
  let state = seed
  return (below) => {
    state = (Math.imul(state, 1_664_525) + 1_013_904_223) >>> 0
    return Math.floor((state / 2 ** 32) * below)
  }
}

describePeer('examples/own-transport with gRPC and PostgreSQL', needs('initdb', 'pgbouncer'), () => {
  let postgres: TestPostgres
  let built: string
  beforeAll(async () => {
    const host = readFileSync(join(import.meta.dirname, '../support/grpc-host.mjs'), 'utf8')
    built = buildProgram(new Map([...filesOf('examples/own-transport'), ['main.mjs', host]]))
    postgres = await startPostgres()
  })
  afterAll(async () => {
    rmSync(built, { recursive: true, force: true })
    await postgres.close()
  })
  async function setUp() {
    const [database, key] = [await postgres.createDatabase(), generateUnlockKey()]
    const cluster = await startExample(built, { DATABASE_URL: database.url, UNLOCK_KEYS: key })
    return { ...cluster, key, managerIds: await Promise.all(cluster.managers.map(listening)) }
  }

  it('joins, fails over, promotes, evicts, and replaces root and unlock key', { timeout: TIMEOUT_MS }, async () => {
    const { managers, startWorker, key } = await setUp()
    const [one, two] = managers
    const restart = async (manager: ExampleProcess, ...keys: string[]): Promise<void> => {
      await manager.kill()
      manager.start({ UNLOCK_KEYS: keys.join(',') })
      await listening(manager)
    }
    const { root } = await command(one, 'status')
    const invitation = await command(one, 'invite')
    const [first, second] = [startWorker(invitation, 1), startWorker(await command(two, 'invite'), 0)]
    const [firstId, secondId] = [await joined(first), await joined(second)]
    expect(await startWorker(invitation, 0).line(/TOKEN_EXHAUSTED/)).not.toBeNull()

    // The first worker has used the second manager. It gets its promotion from the other one.
    expect(await first.ask('status')).toEqual({ error: 'PEER_WRONG_ROLE' })
    await two.kill()
    await command(one, `promote ${firstId}`)
    await reports(first, `manager ${firstId} trusts ${root}`)
    await restart(two, key)

    const before = [first, second].map((worker) => worker.lines().length)
    const { nextRoot } = await command(first, 'rotate')
    expect([nextRoot === root, (await rotated(two)).root]).toEqual([false, nextRoot])
    await reports(first, `manager ${firstId} trusts ${nextRoot}`)
    await reports(second, `worker ${secondId} trusts ${nextRoot}`)
    const during = [first, second].flatMap((worker, at) => worker.lines().slice(before[at]))
    expect(during.filter((line) => line.startsWith('will try again'))).toEqual([])

    await command(two, `evict ${secondId}`)
    expect(await second.line(/^evicted$/)).not.toBeNull()

    const [next, early] = [generateUnlockKey(), await command(two, 'invite')]
    await restart(one, next, key)
    expect(await two.ask('invite')).toEqual({ error: 'KEY_FILE_WRONG_KEY' })
    const thirdId = await joined(startWorker(early, 1))
    await restart(two, next, key)
    for (const manager of managers) await restart(manager, next)
    const { nodes } = await command(first, 'status')
    expect(nodes.slice(2).map(({ nodeId, role }) => [nodeId, role])).toEqual([
      [firstId, 'manager'],
      [thirdId, 'worker'],
    ])
    await two.kill()
    two.start({ UNLOCK_KEYS: key })
    expect(await two.line(/KEY_FILE_WRONG_KEY/)).not.toBeNull()
  })

  it('delivers a secret of one manager to the tmpfs of one task through the other', {
    timeout: TIMEOUT_MS,
  }, async () => {
    const { managers, startWorker, key } = await setUp()
    const [one, two] = managers
    const [worker, other] = [startWorker(await command(one, 'invite'), 1), startWorker(await command(one, 'invite'), 1)]
    const [id] = [await joined(worker), await joined(other)]
    await command(one, 'secret db correct horse')
    await one.kill()
    await command(two, `run shop ${id} db`)
    const path = (await worker.line(/^task shop has (\S+)$/))![1]!
    expect([readFileSync(path, 'utf8'), statfsSync(path).type]).toEqual(['correct horse', TMPFS_MAGIC])

    // The second manager keeps running while the first one changes the unlock key.
    const next = generateUnlockKey()
    await two.kill()
    for (const [manager, keys] of [
      [two, [key, next]],
      [one, [next, key]],
    ] as const) {
      manager.start({ UNLOCK_KEYS: keys.join() })
      await listening(manager)
    }
    await command(one, 'secret db battery staple')
    await one.kill()
    await until('the new value', () => readFileSync(path, 'utf8') === 'battery staple')
    await command(two, `evict ${id}`)
    expect(await worker.line(/^evicted$/)).not.toBeNull()
    expect([existsSync(path), other.lines().filter((line) => line.startsWith('task'))]).toEqual([false, []])
  })

  it(`keeps acknowledged changes and single grants over ${KILLS} kills`, { timeout: TIMEOUT_MS }, async () => {
    const { managers, managerIds, startWorker } = await setUp()
    const random = seeded(SEED)
    const pick = <Item>(items: readonly Item[]): Item => items[random(items.length)]!
    /** The acknowledged state. */
    const roles = new Map(managerIds.map((id) => [id, 'manager']))
    const workers = new Map<string, ExampleProcess>()
    let { root } = await command(managers[0], 'status')
    let kills = 0

    async function killSoon(victim: ExampleProcess, withinMs: number): Promise<void> {
      await pause(random(withinMs))
      if (victim.isRunning()) kills += 1
      await victim.kill()
      victim.start()
      if (managers.includes(victim)) await listening(victim)
    }
    const requests = async (worker: ExampleProcess, from = 0) => await worker.line(/^requesting a certificate$/, from)

    /** Kills the manager during a command, or a process during the worker's renewal. Repeats a lost command. */
    async function change(text: string, renewing?: ExampleProcess): Promise<Answer> {
      const [manager, from] = [pick(managers), renewing?.lines().length]
      const answer = manager.ask(text)
      if (renewing === undefined || random(3) === 0) await killSoon(manager, 25)
      else await requests(renewing, from).then(async () => await killSoon(pick([renewing, renewing, ...managers]), 80))
      expect((await answer)?.error).toBeUndefined()
      return (await answer) ?? (await command(manager, text))
    }

    /** Two machines race for one token. */
    async function joinOnce(): Promise<void> {
      const invitation = await command(pick(managers), 'invite')
      const rivals = [0, 1].map((first) => startWorker(invitation, first))
      await Promise.race(rivals.map(async (rival) => await requests(rival)))
      await killSoon(pick([...rivals, ...managers]), 120)
      // A join that the kill has interrupted is repeated once, with both managers running.
      const ids = await Promise.all(
        rivals.map(async (rival) => {
          const id = await joined(rival)
          if (id !== null) return id
          rival.start()
          return await joined(rival)
        }),
      )
      const status = await command(pick(managers), 'status')
      const granted = status.nodes.map(({ nodeId }) => nodeId).filter((id) => !roles.has(id))
      const winners = ids.filter((id) => id !== null)
      expect(granted.length).toBeLessThanOrEqual(1)
      // Only the end of a rotation may end a token that has not let a machine in.
      if (winners.length === 0 && (await command(managers[0], 'invite')).trustBundle !== invitation.trustBundle) {
        for (const id of granted) await command(pick(managers), `evict ${id}`)
        return
      }
      expect(winners, rivals.flatMap((rival) => rival.lines()).join('\n')).toEqual([granted[0]])
      roles.set(winners[0]!, 'worker')
      workers.set(winners[0]!, rivals[ids.indexOf(winners[0]!)]!)
    }

    const actions = {
      join: joinOnce,
      evict: async (id: string, worker: ExampleProcess) => {
        await change(`evict ${id}`)
        roles.delete(id)
        workers.delete(id)
        await worker.kill()
      },
      setRole: async (id: string, worker: ExampleProcess) => {
        const role = roles.get(id) === 'worker' ? 'manager' : 'worker'
        await reports(worker, `${roles.get(id)} ${id} trusts`)
        await change(`${role === 'manager' ? 'promote' : 'demote'} ${id}`, worker)
        roles.set(id, role)
      },
      // The next actions run while this rotation goes on.
      rotate: async (id: string, worker: ExampleProcess) => {
        await rotated(pick(managers))
        await reports(worker, `${roles.get(id)} ${id} trusts ${root}`)
        const answer = await change('rotate', worker)
        expect(answer.nextRoot ?? answer.root).not.toBe(root)
        root = answer.nextRoot ?? answer.root
      },
    }
    async function expectAcknowledgedState(): Promise<void> {
      for (const manager of managers) {
        const status = await command(manager, 'status')
        expect(new Map(status.nodes.map(({ nodeId, role }) => [nodeId, role])), `seed ${SEED}`).toEqual(roles)
        expect(status.nextRoot ?? status.root, `seed ${SEED}`).toBe(root)
      }
    }

    const done = new Set<string>()
    while (kills < KILLS) {
      const either = workers.size < 3 ? 'join' : 'evict'
      const name = workers.size < 2 ? 'join' : pick([either, either, 'setRole', 'rotate'] as const)
      if (name === 'join') await actions.join()
      else await actions[name](...pick([...workers]))
      done.add(name)
      await expectAcknowledgedState()
    }
    expect([...done].toSorted()).toEqual(Object.keys(actions).toSorted())

    // No machine is locked out.
    await rotated(managers[0])
    for (const [id, worker] of workers) await reports(worker, `${roles.get(id)} ${id} trusts ${root}`)
    await expectAcknowledgedState()
  })
})
