import { openAgent } from 'leastwise/agent'

const { ORIGIN, MACHINE, SHARED_TOKEN, JOIN_TOKEN } = process.env

async function enrol({ signal }) {
  const headers = { authorization: `Bearer ${SHARED_TOKEN}`, 'x-machine': MACHINE }
  const response = await fetch(`${ORIGIN}/enrol`, { method: 'POST', headers, signal })
  if (!response.ok) throw new Error(`the server has refused the enrolment with ${response.status}`)
  return await response.text()
}

const agent = await openAgent({
  directory: 'identity',
  managers: [`${ORIGIN}/leastwise`],
  token: JOIN_TOKEN || enrol,
})

// Use agent.http.fetch wherever the agent has called fetch with the shared token.
const response = await agent.http.fetch(`${ORIGIN}/api/jobs`)
console.log(response.status, await response.text())

await agent.close()
