// `examples/services` with real nginx and PostgreSQL, under load. The commands of its README run with the manual.
import { setTimeout as sleep } from 'node:timers/promises'
import { it } from 'vitest'
import { runCommand } from '../../docs/run-page.ts'
import { describePeer, needs } from '../support/needs.ts'
import { openPageMachine } from '../support/page-machine.ts'

/** Only the renewals of nginx and PostgreSQL count, because each needs a reload. One takes about two seconds. */
const RENEWALS = Number(process.env['RENEWALS'] ?? 30)
const WEB = 'http://127.0.0.1:8080'
const PSQL = 'psql -h "$PWD/data/shop" -p 8450 -U postgres -Atc'
const LONG = { timeout: 240_000 + RENEWALS * 3000 }

const USERS = [
  { title: 'under root', owner: 'root', prefix: '' },
  { title: 'without root', owner: 'nobody', prefix: 'setpriv --reuid=nobody --regid=nogroup --clear-groups' },
]

interface Calls {
  readonly answersByVersion: Readonly<Record<string, number>>
  readonly failures: readonly string[]
}

interface AuditEvent {
  readonly event: string
  readonly service?: string
}

/** Starts the demo on a machine of its own, with the shortest lifetime that a certificate can have. */
async function startDemo({ owner, prefix }: (typeof USERS)[number]) {
  await using opened = new AsyncDisposableStack()
  const shell = opened.use(await openPageMachine(150_000))
  const run = async (command: string): Promise<string> =>
    (await runCommand(shell, { line: 0, command, shown: '' })).trim()
  await run(`cp -r "$REPOSITORY/examples/services" .; chown -R ${owner} services; cd services
    SERVICE_LIFETIME_MS=10000 ${prefix} node demo.mjs > ../demo.log 2>&1 &
    DEMO=$!; await_line ../demo.log 'the shop is at'`)

  const readAudit = async (): Promise<readonly AuditEvent[]> =>
    (await run('cat data/audit.jsonl')).split('\n').map((line) => JSON.parse(line) as AuditEvent)
  const countCertificates = async (...services: readonly string[]): Promise<number> => {
    const issued = (await readAudit()).filter(({ event }) => event === 'service-certificate-issued')
    return issued.filter(({ service = '' }) => services.includes(service)).length
  }
  const resources = opened.move()
  return {
    run,
    readAudit,
    countCertificates,
    operator: async (words: string) => await run(`${prefix} node operator.mjs ${words}`),
    query: async (sql: string) => await run(`${PSQL} "${sql}"`),
    [Symbol.asyncDispose]: async () => await resources.disposeAsync(),
  }
}

describePeer('the example of services', needs('root', 'unshare', 'ip', 'curl', 'initdb', 'nginx', 'psql'), () => {
  it.concurrent.for(USERS)(
    `fails no call in ${RENEWALS} renewals, a new password, a new version and a root rotation, $title`,
    LONG,
    async (user, { expect, annotate }) => {
      await using demo = await startDemo(user)
      const { run, operator, query, countCertificates } = demo
      const readLogins = async () =>
        await query("SELECT rolname FROM pg_roles WHERE rolcanlogin AND rolname ~ 'billing'")
      const readRoots = async () => await run('cat data/db-identity/service-ca.pem')
      const firstLogin = await readLogins()
      const firstRoots = await readRoots()
      const certificatesBefore = await countCertificates('web', 'db')
      const countRenewals = async () => (await countCertificates('web', 'db')) - certificatesBefore
      await run(`node "$REPOSITORY/test/peers/support/parallel-callers.mjs" ${WEB} > ../calls.json & CALLERS=$!`)

      await operator('change-password')
      await operator('deploy v2')
      // nginx hides a failure of one instance by calling the other one, but logs it.
      const complaintsOfDeployment = await run('cat ../demo.log')
      await operator('rotate-root')
      while ((await countRenewals()) < RENEWALS) await sleep(1000)
      const calls = JSON.parse(await run('kill $CALLERS; wait $CALLERS; cat ../calls.json')) as Calls

      const log = await run('cat ../demo.log')
      await annotate(JSON.stringify({ ...calls, renewals: await countRenewals() }))
      expect(calls.failures, log).toEqual([])
      expect(Object.keys(calls.answersByVersion)).toEqual(['v1', 'v2'])
      expect(log).toBe(complaintsOfDeployment)
      const isOfClosedPort = (line: string) => /Connection refused|Connection reset|closed connection/.test(line)
      expect(log.split('\n').filter((line) => !isOfClosedPort(line))).toEqual([`the shop is at ${WEB}/invoices`])
      expect((await demo.readAudit()).filter(({ event }) => event === 'task-ended')).toEqual([])
      expect(await readLogins()).toMatch(/^billing_\d+$/)
      expect(await readLogins()).not.toBe(firstLogin)
      expect(await readRoots()).not.toContain(firstRoots)

      // nginx and billing finish an open request when their worker stops.
      const slowQuery = "SELECT pid FROM pg_stat_activity WHERE wait_event = 'PgSleep'"
      await run(`curl -sS ${WEB}/report > ../report.json 2>&1 & REPORT=$!
        until [ -n "$(${PSQL} "${slowQuery}")" ]; do kill -0 $REPORT || break; done
        kill $(cat data/worker.pid)`)
      expect(await run('wait $REPORT; cat ../report.json')).toBe('{"version":"v2","cents":4200}')

      // The database outlasts the worker, and the other replica gives the services their new certificates.
      const startedAt = await query('SELECT pg_postmaster_start_time()')
      await run(`tail --pid $(cat data/worker.pid) -s 0.1 -f /dev/null; kill -KILL $(cat data/replica-8441.pid)
        ${user.prefix} node worker.mjs >> ../demo.log 2>&1 & WORKER=$!
        await curl -f ${WEB}/invoices`)
      expect(await query('SELECT pg_postmaster_start_time()')).toBe(startedAt)
      await run('kill $WORKER; wait $WORKER; kill $DEMO; wait $DEMO; test ! -e data')
      expect(await run('ss -Hltn; find /dev/shm -type f')).toBe('')
    },
  )
})
