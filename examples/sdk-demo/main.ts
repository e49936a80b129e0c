// `npm run demo`: drives examples/job-runner, and checks each fact before it prints it.

import { placeSecrets } from 'leastwise/secrets/node'
import { bootstrapCa, joinWorkers, renewCertificate } from './identity-steps.ts'
import { changeSecret, deliverSecret, evictWorker } from './job-steps.ts'
import { printHeading } from './print.ts'
import { allErrorOutput, cleanUp } from './processes.ts'
import { callBetweenServices } from './service-steps.ts'
import { compromiseServer } from './signed-steps.ts'
import { killServer, searchDirectories } from './storage-steps.ts'

const INTRODUCTION = `This demo runs a small job runner on the four packages of Leastwise: a server
and three workers, each in its own process. A line with > is a call that you
would write. The other lines show what came of it in this run.`

const WITHOUT_TMPFS = `
Not shown: running jobs and services, and their secrets as files. They need
Linux with a tmpfs. To develop without one, see
docs/guides/programs.md#develop-on-a-laptop.`

const WITHOUT_ISOLATION = `
Not shown: the isolation of jobs, which ran as plain child processes here.
It needs root or user namespaces: see docs/guides/programs.md#tasks-on-each-system.`

const WITHOUT_SIGNED_JOBS = `
Not shown: step 7, in which a worker refuses the job of a compromised server.
That worker must isolate its programs: see docs/guides/signed-jobs.md.`

const WAY_ON = `
All checks have passed.
Read the program:   examples/job-runner
Build it yourself:  docs/tutorial.md
Sign your jobs:     docs/guides/signed-jobs.md`

async function findTmpfs(): Promise<boolean> {
  try {
    await using _files = await placeSecrets({})
    return true
  } catch (error) {
    const { code } = error as { code?: string }
    if (code === 'NOT_TMPFS' || code === 'MOUNT_FAILED') return false
    throw error
  }
}

async function runDemo(): Promise<void> {
  const hasTmpfs = await findTmpfs()
  console.log(INTRODUCTION)

  printHeading('1. The server bootstraps a certificate authority')
  const demo = await bootstrapCa(hasTmpfs)

  printHeading('2. Workers of the zones pay and web join, and get certificates')
  const workers = await joinWorkers(demo)

  printHeading(hasTmpfs ? '3. A job reads its secret' : '3. A secret stays in its zone')
  await deliverSecret(demo)

  printHeading(hasTmpfs ? '4. The secret and the certificate change under a running job' : '4. A certificate renews')
  const longJob = await changeSecret(demo, workers)
  await renewCertificate(longJob.worker)

  printHeading('5. The server is killed, and only its unlock key (KEK) opens its log')
  await killServer(demo, longJob)

  printHeading('6. A worker is evicted')
  await evictWorker(demo, workers, longJob)
  await searchDirectories(demo)

  const lacksIsolation = workers.some(({ news }) => news.lacksIsolation === true)
  const canIsolate = hasTmpfs && !lacksIsolation
  if (canIsolate) {
    printHeading('7. An attacker has the server, and a worker runs only signed jobs')
    await compromiseServer(demo)
  }

  if (hasTmpfs) {
    printHeading('8. Three services share a worker, and only web may call billing')
    await callBetweenServices()
  }

  if (!hasTmpfs) console.log(WITHOUT_TMPFS)
  if (lacksIsolation) console.log(WITHOUT_ISOLATION)
  if (!canIsolate) console.log(WITHOUT_SIGNED_JOBS)
  console.log(WAY_ON)
}

/** Resolves with an exit code at a signal, or when nobody reads the output any more. */
const interrupted = new Promise<number>((resolve) => {
  process.on('SIGINT', () => resolve(130))
  process.on('SIGTERM', () => resolve(143))
  process.stdout.on('error', () => resolve(141))
})

try {
  process.exitCode = await Promise.race([runDemo().then(() => 0), interrupted])
} catch (error) {
  console.error('\nThe demo has failed:', error)
  console.error(`Its processes have printed:\n${allErrorOutput()}`)
  process.exitCode = 1
}
await cleanUp()
process.exit()
