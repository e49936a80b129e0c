// Runs the scenario of its argument beside the files of examples/queue/claims.md, and prints the outcome as JSON.
import { once } from 'node:events'
import { existsSync, readFileSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { Queue, Worker } from 'bullmq'
import { memoryStore, openIdentity } from 'leastwise/identity/node'
import { createClaimRoute, keepReleasing } from './claim-server.mjs'
import { receiveClaimedTasks } from './claim-worker.mjs'
import { ca, url as joinUrl, secrets, identity as serverIdentity, tokens, worker } from './cluster.mjs'
import { queue } from './queue-server.mjs'

const [url, connection] = ['https://127.0.0.1:8444', { host: '127.0.0.1', port: 6379 }]
const LOCK_TOKEN = 'test'

const grantedIds = async () => (await secrets.grants()).map(({ taskId }) => taskId)
const cardOf = ({ directory }) => readFileSync(`${directory}/card`, 'utf8')

async function until(isDone) {
  while (!(await isDone())) await sleep(20)
}

/** A worker whose scenario pulls and ends each job itself. */
async function joinWorker(zone, options = {}) {
  const { token } = await tokens.create({ role: 'worker', ...(zone === null ? {} : { zone }) })
  const identity = await openIdentity({ store: memoryStore(), url: joinUrl, token })
  const jobs = new Worker('pay', null, { connection, name: identity.nodeId, lockDuration: 600_000 })
  const { withTask, ended } = receiveClaimedTasks({ identity, url, onError: () => {}, ...options })
  const pull = async () => await jobs.getNextJob(LOCK_TOKEN)
  const pullNew = async (name, jobOptions) => await queue.add(name, {}, jobOptions).then(pull)
  const attempt = async (job) => await withTask(job, cardOf).catch(({ message }) => message)
  /** Resolves with a task that lasts until it is stopped. */
  const hold = (job) =>
    new Promise((resolve) => {
      void withTask(job, async (task) => {
        resolve(task)
        await once(task.signal, 'abort')
      })
    })
  return { nodeId: identity.nodeId, withTask, ended, pull, pullNew, attempt, hold }
}

const fail = async (job) => await job.moveToFailed(new Error('the bank is busy'), LOCK_TOKEN, false)

const scenarios = {
  async retry() {
    const { withTask, pull, pullNew } = await joinWorker('pay')
    const [cards, directories] = [[], []]
    const note = (task) => {
      cards.push(cardOf(task))
      directories.push(task.directory)
      if (cards.length === 1) throw new Error('the bank is busy')
    }
    // A task's id could not have these characters.
    const job = await pullNew('charge', { attempts: 2, jobId: 'order/17 ü' })
    await withTask(job, note).catch(() => fail(job))
    await secrets.put('card', '5555')
    await withTask(await pull(), note)
    const filesLeft = () => directories.filter((directory) => existsSync(`${directory}/card`))
    await until(async () => (await grantedIds()).length + filesLeft().length === 0)
    return { cards, grants: await grantedIds(), filesLeft: filesLeft() }
  },

  async namesake() {
    const { pullNew, hold } = await joinWorker('pay')
    const { taskId } = await hold(await pullNew('charge'))
    const namesake = new Queue('pay', { connection, prefix: 'south' })
    const oneRound = new AbortController()
    const releasing = keepReleasing({ secrets, queue: namesake, signal: oneRound.signal })
    oneRound.abort()
    await releasing
    return (await grantedIds()).includes(taskId)
  },

  async refusals() {
    const [pay, other] = [await joinWorker('pay'), await joinWorker('pay')]
    const pullAndClaim = async ({ attempt, pullNew }, name) => await attempt(await pullNew(name))
    const job = await pay.pullNew('charge')
    const outcome = {
      otherZone: await pullAndClaim(await joinWorker('web'), 'charge'),
      noZone: await pullAndClaim(await joinWorker(null), 'charge'),
      forgedJob: await pullAndClaim(pay, 'card'),
      otherWorker: await other.attempt(job),
      endedAttempt: await fail(job).then(() => pay.attempt(job)),
    }
    await secrets.remove('card')
    await secrets.put('card', '4242')
    return { ...outcome, secretWithoutZones: await pullAndClaim(pay, 'charge'), grants: await grantedIds() }
  },

  async endedAttempts() {
    const [first, second] = [await joinWorker('pay'), await joinWorker('pay')]
    await secrets.grant({ taskId: 'other-task', nodeId: worker.nodeId, files: {} })
    const job = await first.pullNew('charge', { attempts: 2 })
    const firstTask = await first.hold(job)
    await fail(job)
    const retried = await second.pull()
    const secondTask = await second.hold(retried)
    const afterRetry = await grantedIds()
    await until(() => firstTask.signal.aborted)

    let rounds = 0
    const grants = () => {
      rounds += 1
      return secrets.grants()
    }
    void keepReleasing({ secrets: { grants, release: secrets.release }, queue, intervalMs: 10 })
    await until(() => rounds > 2)
    const whileRunning = await grantedIds()
    await fail(retried)
    await until(() => secondTask.signal.aborted)
    return { afterRetry, whileRunning, afterEnd: await grantedIds() }
  },

  async jobIds() {
    const [first, second] = [await joinWorker('pay'), await joinWorker('pay')]
    const options = { jobId: 'order-17', removeOnFail: true }
    const job = await first.pullNew('charge', options)
    await first.hold(job)
    await fail(job)
    return {
      reusedId: await second.attempt(await second.pullNew('charge', options)),
      longId: await second.attempt(await second.pullNew('charge', { jobId: 'orders/17/'.repeat(20) })),
    }
  },

  async lateTask() {
    const stop = new AbortController()
    const { attempt, pullNew, ended } = await joinWorker('pay', { signal: stop.signal, timeoutMs: 500 })
    stop.abort()
    await ended
    return await attempt(await pullNew('charge'))
  },

  async outage() {
    let [failuresLeft, isDown] = [2, false]
    const grant = async (task) => {
      if (isDown || failuresLeft === 0) throw Object.assign(new Error('the database is down'), { code: 'STORE_FAILED' })
      await secrets.grant(task)
    }
    const filesOfJob = new Map([['charge', { card: 'card' }]])
    const route = createClaimRoute({ identity: serverIdentity, secrets: { ...secrets, grant }, queue, filesOfJob })
    // The first claim loses its connection, and the second one meets a failing database.
    const server = serverIdentity.serveHttps({}, (request, response) => {
      failuresLeft -= 1
      if (failuresLeft === 1) request.socket.destroy()
      else void route(request, response)
    })
    await once(server.listen(0, '127.0.0.1'), 'listening')
    const failingUrl = `https://127.0.0.1:${server.address().port}`
    const patient = await joinWorker('pay', { url: failingUrl })
    const shortOutage = await patient.attempt(await patient.pullNew('charge'))
    isDown = true
    const hasty = await joinWorker('pay', { url: failingUrl, timeoutMs: 5000 })
    return { shortOutage, longOutage: await hasty.attempt(await hasty.pullNew('charge')) }
  },

  async eviction() {
    const { nodeId, pullNew, hold, ended } = await joinWorker('pay')
    const task = await hold(await pullNew('charge'))
    await ca.evict(nodeId)
    const outcome = { ended: await ended, isFileLeft: existsSync(`${task.directory}/card`) }
    const { jobs } = await import('./queue-worker.mjs')
    await Promise.all([once(jobs, 'closed'), ca.evict(worker.nodeId)])
    return outcome
  },
}

console.log(JSON.stringify(await scenarios[process.argv[2]]()))
process.exit()
