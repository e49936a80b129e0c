// A queue over three workers. A job that has failed is tried again, also when its worker was stopped in the middle.
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { openManager, openNode } from 'leastwise'

const [, , directory = 'data'] = process.argv
const manager = await openManager({ directory: join(directory, 'manager'), listen: '127.0.0.1:0' })
const { token } = await manager.tokens.create({ role: 'worker', uses: 3 })
const openWorker = async (name) => {
  const worker = await openNode({ directory: join(directory, name), managers: [manager.address], token })
  worker.run(async ({ spec }, { signal }) => {
    await pause(spec.ms, undefined, { signal })
    if (spec.attempt <= spec.failures) throw new Error('the disk was full')
    return { message: `${spec.job}, done by try ${spec.attempt}` }
  })
  return worker
}
const workers = await Promise.all(['one', 'two', 'three'].map(openWorker))

async function runJob(job) {
  for (let attempt = 1; attempt <= 5; attempt++) {
    const task = await manager.tasks.create({ spec: { ...job, attempt } }, { readyWithinMs: 60_000 })
    try {
      const { state, message } = await manager.tasks.ended(task.id, { lostAfterMs: 5_000 })
      if (state === 'complete') return message
      console.log(`${job.job}, try ${attempt}: ${message}`)
    } catch (error) {
      // The worker is gone without a word. It must not do the job when it comes back.
      if (error.code !== 'NODE_LOST') throw error
      await manager.tasks.remove(task.id)
    }
  }
  throw new Error(`${job.job} was given up`)
}

const jobs = ['resize', 'index', 'mail'].map((job) => ({ job, ms: 1_000, failures: job === 'mail' ? 2 : 0 }))
const done = Promise.all(jobs.map(runJob))
await pause(500)
await workers[0].close()
for (const message of await done) console.log(message)

for (const each of [...workers, manager]) await each.close()
