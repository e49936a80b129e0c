// An agent for a bundler. It joins through a tunnel, proves a request, reads its secrets, and renders a YAML template.
import { openAgent } from 'leastwise/agent'

async function main([origin, token]) {
  const agent = await openAgent({ directory: 'agent', managers: [`${origin}/leastwise`], token, multiProcess: true })
  const template = new Promise((resolve) => {
    agent.run('render', (task) => resolve(String(task.secret('app.yaml'))))
  })
  const { status } = await agent.http.fetch(`${origin}/jobs`)
  console.log(JSON.stringify({ status, env: await agent.secrets.env(), template: await template }))
  await agent.close()
}

main(process.argv.slice(2))
