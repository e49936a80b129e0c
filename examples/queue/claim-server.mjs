// Grants a task to the worker that has pulled a job of BullMQ, and releases that task when the attempt has ended.
// Each client of Redis can take a job, add one, or use another worker's name. So only the zone keeps a worker out.
import { setTimeout as sleep } from 'node:timers/promises'
import { taskIdOf, taskIdPrefixOf } from './claim-task-id.mjs'

const refusal = (code) => Object.assign(new Error(code), { code })

async function findRunningJob(queue, jobId, nodeId) {
  const job = await queue.getJob(jobId)
  // BullMQ still names the last worker after its attempt has ended.
  const isRunning = job?.processedBy === nodeId && (await job.isActive())
  if (!isRunning) throw refusal('JOB_NOT_RUNNING_HERE')
  return job
}

/** `secrets.grant` checks the zone too, but it gives a secret without zones to any worker. */
async function checkZone(secrets, files, zone) {
  const secretsOfZone = (await secrets.list()).filter(({ zones }) => zones?.includes(zone))
  const allowedNames = new Set(secretsOfZone.map(({ name }) => name))
  if (!Object.values(files).every((name) => allowedNames.has(name))) throw refusal('SECRET_WRONG_ZONE')
}

/** Returns the listener for `POST /claim?job=ID`. `filesOfJob` maps the name of a job to the `files` of its grant. */
export function createClaimRoute({ identity, secrets, queue, filesOfJob }) {
  async function grantTask({ nodeId, zone }, jobId) {
    const job = await findRunningJob(queue, jobId, nodeId)
    const files = filesOfJob.get(job.name)
    if (files === undefined) throw refusal('JOB_UNKNOWN')
    await checkZone(secrets, files, zone)
    // The worker of the previous attempt may have lost only Redis, and may still be running the job.
    await secrets.release(taskIdOf(job, job.attemptsStarted - 1))
    await secrets.grant({ taskId: taskIdOf(job), nodeId, files })
  }

  return async (request, response) => {
    try {
      const jobId = new URL(request.url, 'https://server').searchParams.get('job')
      await grantTask(identity.peerOf(request, 'worker'), jobId)
      response.end()
    } catch (error) {
      // After any other error, such as an outage of the database, the worker repeats its claim.
      const isRefusal = /^(JOB|PEER|SECRET)_/.test(error.code)
      response.writeHead(isRefusal ? 403 : 503).end(error.code ?? 'FAILED')
    }
  }
}

async function releaseEndedAttempts(secrets, queue) {
  // The grants are read first. So an attempt that begins meanwhile is not taken for an ended one.
  const grants = await secrets.grants()
  const runningIds = new Set((await queue.getActive()).map((job) => taskIdOf(job)))
  for (const { taskId } of grants) {
    const hasEnded = taskId.startsWith(taskIdPrefixOf(queue.qualifiedName)) && !runningIds.has(taskId)
    if (hasEnded) await secrets.release(taskId)
  }
}

/**
 * Releases the tasks of ended attempts, until `signal` aborts. Otherwise a dead or faulty worker keeps its grant, and
 * gets each new value. This asks the queue regularly, because a server that is down would miss the queue's events.
 */
export async function keepReleasing({ secrets, queue, signal, intervalMs = 10_000 }) {
  while (!signal?.aborted) {
    await releaseEndedAttempts(secrets, queue).catch((error) => console.error(error.message))
    await sleep(intervalMs, undefined, { signal }).catch(() => {}) // Only the signal makes this fail.
  }
}
