// Opens a CA in `/mnt/app/data`, and runs `task-worker.mjs` in a thread.
import { once } from 'node:events'
import { Worker } from 'node:worker_threads'
import { openCa } from 'leastwise/identity/node'

const ca = await openCa({ directory: '/mnt/app/data' })
await once(new Worker(new URL('./task-worker.mjs', import.meta.url), { argv: process.argv.slice(2) }), 'exit')
await ca.close()
