import { tokens } from './blocks.mjs'
import './routes.mjs'
import { fetchEvictions, openWorker } from './worker.mjs'

const { token } = await tokens.create({ role: 'worker' })

const worker = await openWorker(token)
await worker.renewNow()
await fetchEvictions(worker)
setInterval(() => fetchEvictions(worker).catch(console.error), 10_000)
console.log('joined and renewed as a', worker.role)
process.exit()
