// The scenarios of eviction lists, delivery and storage.
import { readdirSync, readFileSync, rmSync, statSync } from 'node:fs'
import { generateUnlockKey } from 'leastwise/tokens/node'
import { walkLiveDirectory } from '../../../examples/sdk-demo/live-directory.ts'
import { collectWarnings } from '../../../test/support/warnings.ts'
import { eventually, HOUR, MINUTE, type Side, type Worker } from './side.ts'
import {
  codeOf,
  deliver,
  delivered,
  describeReturn,
  join,
  memberOf,
  refusalOf,
  type Scenario,
  takeBackup,
} from './steps.ts'

/** Evicts a worker that goes on calling, and waits until its peer refuses it. */
async function evictStolen(side: Side, stolen: Worker, peer: Worker): Promise<void> {
  stolen.steal()
  await eventually(side, 'an accepted request', async () => await peer.accepts(stolen))
  await side.evict(stolen.id())
  await eventually(side, 'a refused request', async () => !(await peer.accepts(stolen)))
}

export const evictionLists: readonly Scenario[] = [
  {
    situation: 'A stolen worker and an honest worker are evicted.',
    outcome: 'a peer accepts only the member, the task stops, and 1 worker is left',
    run: async (side) => {
      const [stolen, honest, peer] = [await join(side, 'a'), await join(side, 'b'), await join(side, 'c')]
      await deliver(side, honest, 'db')
      await evictStolen(side, stolen, peer)
      const accepted = (await peer.accepts(honest)) ? 'only the member' : 'nobody'
      await side.evict(honest.id())
      await eventually(side, 'the end of the task', () => honest.isEvicted() && honest.values().length === 0)
      return `a peer accepts ${accepted}, the task stops, and ${(await side.workers()).length} worker is left`
    },
  },
  {
    situation: 'Workers get no eviction list for over a day.',
    outcome: 'after 23 hours: accepted, after 25 hours: refused',
    lastsMs: 25 * HOUR,
    run: async (side) => {
      const [server, caller] = [await join(side, 'a'), await join(side, 'b')]
      await eventually(side, 'the first list', async () => await server.accepts(caller))
      await side.stop()
      const after = async (ms: number): Promise<string> => {
        await side.pass(ms)
        return (await server.accepts(caller)) ? 'accepted' : 'refused'
      }
      return `after 23 hours: ${await after(23 * HOUR)}, after 25 hours: ${await after(2 * HOUR)}`
    },
  },
  {
    situation: 'You evict an unknown id.',
    run: async (side) => await codeOf(side.evict('zzgzrbtkkntr2qw5vkdr57omt')),
  },
  {
    situation: 'You restore a backup from before an eviction.',
    lastsMs: 2 * MINUTE,
    run: async (side) => {
      const [stolen, witness] = [await join(side, 'a'), await join(side, 'b')]
      const [restore, warnings] = [await takeBackup(side), collectWarnings('LEASTWISE_CA_RESTORED')]
      await side.pass(MINUTE)
      await evictStolen(side, stolen, witness)
      await side.pass(MINUTE)
      await restore()
      const isMember = async (): Promise<boolean> => (await memberOf(side, stolen.id())) !== undefined
      await eventually(side, 'the report', async () => warnings().join().includes(stolen.id()) || !(await isMember()))
      return (await isMember()) ? 'warns, and you evict again' : 'learns the eviction from workers'
    },
  },
]

export const delivery: readonly Scenario[] = [
  {
    situation: 'A secret is assigned, updated, released and removed.',
    outcome: 'the other worker has own; removal in use: SECRET_IN_USE, afterwards: succeeds',
    run: async (side) => {
      const [worker, other] = [await join(side, 'a'), await join(side, 'b')]
      const taskId = await deliver(side, worker, 'db')
      await side.update('db', 'second')
      await delivered(side, worker, 'second')
      await deliver(side, other, 'own')
      const inUse = await codeOf(side.remove('db'))
      await side.release(taskId)
      await eventually(side, 'the end of the task', () => worker.values().length === 0)
      const afterwards = await codeOf(side.remove('db'))
      return `the other worker has ${other.values().join()}; removal in use: ${inUse}, afterwards: ${afterwards}`
    },
  },
  {
    situation: 'A secret of one zone is updated, and assigned in three places.',
    outcome: 'succeeds, SECRET_WRONG_ZONE, SECRET_WRONG_ZONE',
    run: async (side) => {
      await side.create('card', 'first', 'pay')
      await side.update('card', 'second')
      const workers = [await join(side, 'a', 'pay'), await join(side, 'b', 'web'), await join(side, 'c')]
      const results: string[] = []
      for (const worker of workers) results.push(await codeOf(side.assign(worker, 'card')))
      await delivered(side, workers[0]!, 'second')
      return results.join(', ')
    },
  },
  {
    situation: 'A worker restarts during a task.',
    run: async (side) => {
      const first = await join(side, 'a')
      const taskId = await deliver(side, first, 'db')
      await first.stop()
      const second = await side.start('a')
      await eventually(side, 'a run or an end', async () => second.values().length > 0 || (await side.hasEnded(taskId)))
      return second.values().length > 0 ? 'the task runs again' : 'the task ends'
    },
  },
  {
    situation: 'The server is down for an hour.',
    outcome: 'the task keeps db, and then gets second',
    lastsMs: HOUR,
    run: async (side) => {
      const worker = await join(side, 'a')
      await deliver(side, worker, 'db')
      await side.stop()
      await side.pass(HOUR)
      const kept = worker.values().join()
      await side.open()
      await side.update('db', 'second')
      await delivered(side, worker, 'second')
      return `the task keeps ${kept}, and then gets ${worker.values().join()}`
    },
  },
  {
    situation: 'You restore a backup from before an update.',
    outcome: 'the tasks have later,second',
    run: async (side) => {
      const worker = await join(side, 'a')
      await deliver(side, worker, 'db')
      const restore = await takeBackup(side)
      await side.update('db', 'second')
      await delivered(side, worker, 'second')
      await restore()
      await deliver(side, worker, 'later')
      const values = worker.values().join()
      await side.update('db', 'third')
      await delivered(side, worker, 'third')
      return `the tasks have ${values}`
    },
  },
]

/** Whether a file below the directory has this text, plain or in base64 or hex. */
function holds(directory: string, text: string): boolean {
  const forms = (['utf8', 'base64', 'hex'] as const).map((encoding) => Buffer.from(text).toString(encoding))
  return walkLiveDirectory(() =>
    readdirSync(directory, { recursive: true, encoding: 'utf8' })
      .map((name) => `${directory}/${name}`)
      .some((path) => statSync(path).isFile() && forms.some((form) => readFileSync(path).includes(form))),
  )
}

export const storage: readonly Scenario[] = [
  {
    situation: 'A thief reads the disks of the server and of a worker.',
    outcome: 'readable: nothing; another unlock key is refused',
    files: true,
    run: async (side) => {
      const [value, { token }] = ['correct-horse-battery', await side.createToken()]
      await deliver(side, await join(side, 'a'), value)
      await side.stop()
      const texts = { value, token: token.split('-').at(-1)!, unlockKey: side.unlockKey }
      const readable = Object.entries(texts).flatMap(([name, text]) => (holds(side.home, text) ? [name] : []))
      const result = await refusalOf(side.open(generateUnlockKey()), 'KEY_FILE_WRONG_KEY', 'KEYS_WRONG')
      return `readable: ${readable.join() || 'nothing'}; another unlock key is ${result}`
    },
  },
  {
    situation: 'The server and a worker restart.',
    outcome: 'the same id, in the zone pay; the used token is refused',
    files: true,
    run: async (side) => {
      const { token } = await side.createToken({ zone: 'pay' })
      const first = await side.start('a', token)
      await side.create('db', 'stored')
      await first.stop()
      await side.stop()
      await side.open()
      const second = await side.start('a')
      await side.assign(second, 'db')
      await delivered(side, second, 'stored')
      const result = await refusalOf(side.start('b', token), 'TOKEN_EXHAUSTED', 'JOIN_TOKEN_REJECTED')
      return `${await describeReturn(side, second, first.id())}; the used token is ${result}`
    },
  },
  {
    situation: 'A server with clusterId starts twice, and then on an empty disk.',
    outcome: 'ALREADY_RUNNING, and then refused',
    files: true,
    run: async (side) => {
      const twice = await codeOf(side.open())
      await side.stop()
      rmSync(`${side.home}/server`, { recursive: true })
      return `${twice}, and then ${await refusalOf(side.open(), 'CLUSTER_MISSING', 'LOG_MISSING')}`
    },
  },
]
