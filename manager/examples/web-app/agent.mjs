// An agent of the web application. It needs the token only at its first start.
import { setTimeout as sleep } from 'node:timers/promises'
import { openAgent } from 'leastwise/agent'

const { ORIGIN, JOIN_TOKEN, DATA = 'agent' } = process.env

const agent = await openAgent({ directory: DATA, managers: [`${ORIGIN}/leastwise`], token: JOIN_TOKEN })
process.once('SIGTERM', agent.close)

async function work() {
  const response = await agent.http.fetch(`${ORIGIN}/api/jobs`)
  if (!response.ok) throw new Error(`the server answered ${response.status}`)
  const { agent: id, jobs } = await response.json()
  const password = await agent.secrets.get('SMTP_PASSWORD') // from memory after the first call, and always current
  console.log(`agent ${id} has ${jobs.length} jobs and a password of ${password.length} bytes`)
}

let end
do {
  await work().catch((error) => console.error(error.message))
  end = await Promise.race([agent.closed, sleep(1000)])
} while (end === undefined)
console.log(end) // closed or evicted
