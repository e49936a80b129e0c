// The fleet on PostgreSQL, by its README. The database keeps the real time, so the state "Online" proves nothing here.
import { join } from 'node:path'
import { generateUnlockKey } from 'leastwise/tokens/node'
import { expect } from 'vitest'
import { logIn } from '../fleet-example.ts'
import { freePort } from '../free-port.ts'
import type { TestDatabase } from '../postgres.ts'
import type { Deployment, Machine } from './schedule.ts'
import type { Process, Site } from './site.ts'

const PASSWORD = 'the password of the page'
/** Prints each new value of its secret. */
const SERVICE = `while true; do
  read -r value < "$LEASTWISE_SECRETS_DIR/secret"
  [ "$value" = "$previous" ] || echo "<$value>"
  previous=$value
  sleep 0.3
done`

export async function deployFleet(site: Site, project: string, database: TestDatabase): Promise<Deployment> {
  const port = String(await freePort())
  const origin = `http://127.0.0.1:${port}`
  const settings = { PORT: port, DATABASE_URL: database.url, UNLOCK_KEY: generateUnlockKey(), ADMIN_PASSWORD: PASSWORD }
  const agents = new Map<Machine, Process>()
  let server: Process
  let secretCount = 0
  let backup = ''

  async function startServer(): Promise<void> {
    server = site.start('server', [join(project, 'fleet/dist/server.mjs')], settings)
    await server.waitFor(/ready at/)
  }

  function startAgent(machine: Machine, token?: string): Process {
    const args = [join(project, 'fleet/dist/agent.mjs'), 'sh', '-c', SERVICE]
    const agent = site.start(machine, args, { FLEET_URL: origin, FLEET_TOKEN: token })
    agents.set(machine, agent)
    return agent
  }

  await startServer()
  const admin = await logIn(origin, PASSWORD)
  await admin.post('/customers', { customer: 'acme', secret: 'first' })
  const waitForPage = async (machine: string, pattern: RegExp): Promise<unknown> =>
    await site.until(`the page with ${String(pattern)}`, async () =>
      pattern.test(await admin.text(`/?search=${machine}`)),
    )

  return {
    stopServer: async () => await server.stop(),
    restart: startAgent,
    join: async (machine) => {
      if (agents.has(machine)) {
        await waitForPage(machine, new RegExp(`${machine} acme Expired`))
        await admin.removeMachine(machine)
      }
      const installCommand = await admin.addMachine(machine, 'acme')
      const agent = startAgent(machine, /(?<=FLEET_TOKEN=')[^']+/.exec(installCommand)![0])
      await agent.waitFor(/the service has started/)
      return agent
    },
    remove: admin.removeMachine,
    expectWork: async (machine) => {
      secretCount += 1
      const secret = `secret-${secretCount}`
      await site.until(
        'a new secret',
        async () => (await admin.post('/secret', { customer: 'acme', secret })).status === 303,
      )
      await site.until(`${secret} on ${machine}`, () => agents.get(machine)!.output().includes(`<${secret}>`))
      await waitForPage(machine, new RegExp(`${machine} acme \\w+ [\\d-]+ Current`))
    },
    backUp: async () => {
      backup = await database.dump('--clean', '--if-exists')
    },
    restore: async (removed) => {
      await database.restore(backup)
      await startServer()
      await admin.removeMachine(removed)
      // The machine keeps a secret that the backup lacks, although its restored row has the restored version.
      await waitForPage('steady', /steady acme \w+ [\d-]+ Pending/)
    },
    rotateRoot: async () => {
      const readRoot = async (): Promise<string | undefined> => /The root (\S+) ends/.exec(await admin.text())?.[1]
      const formerRoot = await readRoot()
      expect(formerRoot).toBeDefined()
      await admin.post('/rotation')
      await site.until('the end of the rotation', async () => ![formerRoot, undefined].includes(await readRoot()))
    },
  }
}
