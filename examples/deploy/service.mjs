// Stands for your service. It joins by the JWT of its pod, and follows a secret.
import { openAgent } from 'leastwise/agent'

const agent = await openAgent({
  directory: '/data',
  managers: [process.env.MANAGER],
  join: { cluster: process.env.CLUSTER, rule: 'shop', jwtFile: '/run/join/token' },
  waitForManagerMs: 60_000,
})
process.once('SIGTERM', agent.close)

for await (const password of agent.secrets.watch('db-password'))
  console.log(`node ${agent.id} has a password of ${password.length} bytes`)
