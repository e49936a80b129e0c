// Lets a job of BullMQ claim a task at the route of claim-server.mjs, and run with that task's files.
import { once } from 'node:events'
import { request } from 'node:https'
import { text } from 'node:stream/consumers'
import { setTimeout as sleep } from 'node:timers/promises'
import { receiveSecrets } from 'leastwise/secrets/node'
import { taskIdOf } from './claim-task-id.mjs'

const RETRY_MS = 1000

async function claim(identity, url, job, signal) {
  const options = { ...identity.clientOptions(), method: 'POST', signal }
  const outgoing = request(`${url}/claim?job=${encodeURIComponent(job.id)}`, options)
  // An error after the start of the response also fails the reading of that response.
  outgoing.on('error', () => {})
  const [response] = await once(outgoing.end(), 'response', { signal })
  const body = await text(response)
  if (response.statusCode === 403) throw Object.assign(new Error(`the claim was refused: ${body}`), { isRefusal: true })
  if (response.statusCode !== 200) throw new Error(`the claim has failed: ${response.statusCode} ${body}`)
}

/**
 * Returns `withTask`, and the promise `ended` of `receiveSecrets`, which gets the further options. An attempt fails if
 * its task has not arrived after `timeoutMs`.
 */
export function receiveClaimedTasks({ identity, url, timeoutMs = 60_000, ...options }) {
  const waitingJobs = new Map()
  // A task for which no job waits, as after a restart, ends at once.
  const run = (task) => waitingJobs.get(task.taskId)?.(task)
  let isReceiving = true
  const ended = receiveSecrets({ ...options, identity, run }).finally(() => {
    isReceiving = false
  })

  /** Repeats a claim while the server is down. Otherwise a restart would use up the attempts of all waiting jobs. */
  async function keepClaiming(job, signal, onFailure) {
    while (waitingJobs.has(taskIdOf(job))) {
      try {
        return await claim(identity, url, job, signal)
      } catch (error) {
        if (error.isRefusal || !isReceiving) throw error
        onFailure(error)
        await sleep(RETRY_MS, undefined, { signal })
      }
    }
  }

  /** Claims the task of this attempt, and returns the result of the async function `use`. The task then ends. */
  async function withTask(job, use) {
    const taskId = taskIdOf(job)
    const signal = AbortSignal.timeout(timeoutMs)
    let reason = ''
    const noteFailure = (error) => {
      reason = `: ${error.message}`
    }
    try {
      return await new Promise((resolve, reject) => {
        // The task can arrive before the response to the claim. From then on, only `use` decides the result.
        waitingJobs.set(taskId, (task) => {
          const result = Promise.resolve(task).then(use)
          resolve(result)
          return result
        })
        signal.addEventListener('abort', () => reject(new Error(`the task has not arrived in time${reason}`)))
        keepClaiming(job, signal, noteFailure).catch(reject)
      })
    } finally {
      waitingJobs.delete(taskId)
    }
  }

  return { withTask, ended }
}
