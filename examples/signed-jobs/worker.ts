// A worker that runs only signed jobs. Only its first start needs JOIN_TOKEN.
// READER_DIRECTORY has the file `reader.key`, which must not come from the server. Keep that directory when the worker
// joins again, because the worker remembers there which jobs are withdrawn.

import { readFile } from 'node:fs/promises'
import { openIdentity } from 'leastwise/identity/node'
import { openWorkCheck } from 'leastwise/trust/node'
import { createClient, describeForLog } from '../job-runner/http.ts'
import { runWorker } from '../job-runner/run-worker.ts'
import { executeOnlySigned } from './run-signed-job.ts'

/** The server takes no larger publication, so no honest answer is longer. */
const MAX_ANSWER_BYTES = 4_000_000

const { SERVER_URL: url = 'https://127.0.0.1:8443', JOIN_TOKEN: token, NODE_NAME = 'worker' } = process.env
const { READER_DIRECTORY = `reader-${NODE_NAME}`, LOG_SECRET_OUTPUT } = process.env

const readerKey = await readFile(`${READER_DIRECTORY}/reader.key`)
const directory = `data/${NODE_NAME}`
const identity = await openIdentity({ directory, url, token })
const call = createClient(identity, url, MAX_ANSWER_BYTES)

let lastProblem = ''

async function fetchSignedFile(name: string, maxBytes: number): Promise<Uint8Array | null> {
  try {
    const text = await call<unknown>('/signed', { name })
    lastProblem = ''
    return typeof text === 'string' ? Buffer.from(text).subarray(0, maxBytes + 1) : null
  } catch (error) {
    // The check's own warning leaves the cause out, because the server may have chosen its text.
    const problem = describeForLog(error)
    if (problem !== lastProblem) console.error(`cannot fetch the signed files: ${problem}`)
    lastProblem = problem
    throw new Error(problem)
  }
}

const workCheck = await openWorkCheck({ readerKey, directory: READER_DIRECTORY, source: { fetch: fetchSignedFile } })
const execute = executeOnlySigned({
  workCheck,
  hide: [READER_DIRECTORY],
  logsSecretOutput: LOG_SECRET_OUTPUT === 'yes',
})

await runWorker({ identity, directory, call, execute })
await workCheck.close()
await identity.close()
