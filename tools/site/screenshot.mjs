// Takes screenshots of the console, for a sample fleet on a testbed. It needs the build and Debian's `chromium`. The
// manual's picture uses the font of Debian's `fonts-inter`.
//
//   npm run screenshot         write the manual's picture
//   npm run screenshot -- DIR  write every view into DIR: light and dark, wide and on a phone
import { once } from 'node:events'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { createConsole } from 'leastwise/console'
import { createIdentityFile } from 'leastwise/operator'
import { createTestbed } from 'leastwise/testing'
import { chromium } from 'playwright-core'

const identities = mkdtempSync(join(tmpdir(), 'leastwise-'))
const MANUAL_PICTURE = resolve(import.meta.dirname, '../../manager/docs/operations/console.webp')
const DAY_MS = 86_400_000
const ZONES = [
  { zone: 'web', count: 12, labels: { region: 'eu-west' }, ageInDays: 14 },
  { zone: 'batch', count: 7, labels: { region: 'eu-north', gpu: 'l4' }, ageInDays: 22 },
  { zone: 'db', count: 3, labels: { region: 'eu-west', disk: 'ssd' }, ageInDays: 0 },
  { zone: 'edge', count: 5, labels: { region: 'us-east' }, ageInDays: 0 },
]

async function openFleet(bed) {
  const manager = await bed.openManager({ directory: 'manager', listen: '127.0.0.1:0' })
  const addNode = async (name, { zone, labels }) => {
    const { token } = await manager.tokens.create({ role: 'worker', zone, labels })
    return await bed.openNode({ directory: name, name, managers: [manager.address], token })
  }
  await (await addNode('edge-00', ZONES[3])).close()
  await bed.advance(48 * DAY_MS)
  const nodes = new Map()
  for (const group of ZONES) {
    for (let at = 1; at <= group.count; at += 1) {
      const name = `${group.zone}-${String(at).padStart(2, '0')}`
      const node = await addNode(name, group)
      node.run('serve', async (_task, { signal }) => void (await once(signal, 'abort')))
      node.run('report', ({ spec }) => (spec.fails ? { exitCode: 1, message: 'the database refused the login' } : {}))
      nodes.set(name, node)
    }
    await bed.advance(group.ageInDays * DAY_MS)
  }
  const { secrets, services, tasks, tokens, joinRules } = manager
  await secrets.create({ name: 'db-password', value: 'one', zone: ['web', 'batch', 'db'], labels: { team: 'shop' } })
  await secrets.update('db-password', 'two')
  for (const name of ['session-key', 'cdn-token']) await secrets.create({ name, value: 'one' })
  await secrets.grant('cdn-token', { zone: 'edge' })
  const db = { db: 'db-password' }
  await services.apply({
    name: 'shop',
    zone: 'web',
    replicas: 6,
    handler: 'serve',
    secrets: { ...db, key: 'session-key' },
  })
  await services.apply({ name: 'postgres', zone: 'db', handler: 'serve', secrets: db })
  await services.apply({ name: 'mailer', zone: 'mail', handler: 'serve' })
  for (const fails of [false, true, false])
    await tasks.ended((await tasks.create({ zone: 'batch', handler: 'report', spec: { fails }, secrets: db })).id)
  await tokens.create({ role: 'worker', zone: 'batch', uses: 20, lifetimeMs: 7 * DAY_MS, labels: { gpu: 'l4' } })
  await joinRules.create({ name: 'ci', issuer: 'https://issuer.example', kubernetes: 'ci/runner', zone: 'ci' })
  const rights = { admin: {}, console: { readOnly: true }, 'team-web': { zone: 'web' } }
  for (const [name, limit] of Object.entries(rights))
    await manager.operators.issue({ name, csr: await createIdentityFile(join(identities, name)), ...limit })
  await manager.as({ name: 'team-web', zone: 'web' }).nodes.drain(nodes.get('web-12').id)
  await nodes.get('batch-07').close()
  await bed.advance(600_000)
  return manager
}

const bed = createTestbed()
const server = createServer()
// No host name resolves, so the browser reaches only this server.
const args = ['--no-proxy-server', '--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1', '--disable-lcd-text']
const browser = await chromium.launch({ executablePath: '/usr/bin/chromium', args })
try {
  const manager = await openFleet(bed)
  const pages = createConsole({ manager, authorize: () => true, now: bed.now })
  await once(server.on('request', pages).listen(0, '127.0.0.1'), 'listening')
  const page = await browser.newPage()
  const open = async (route, width, colorScheme) => {
    await page.setViewportSize({ width, height: 400 })
    await page.emulateMedia({ colorScheme })
    await page.goto(`http://127.0.0.1:${server.address().port}/${route}`)
  }
  const [, , directory] = process.argv
  if (directory === undefined) {
    await open('', 1100, 'light')
    const { y, height } = await page.locator('main').boundingBox()
    await page.setViewportSize({ width: 1100, height: Math.ceil(y + height) + 16 })
    // WebP needs a third of the bytes of PNG.
    const session = await page.context().newCDPSession(page)
    const { data } = await session.send('Page.captureScreenshot', { format: 'webp', quality: 85 })
    writeFileSync(MANUAL_PICTURE, data, 'base64')
  } else {
    const [{ id, nodeId }] = manager.tasks.list({ state: 'failed' })
    const routes = { overview: '', node: `nodes/${nodeId}`, secret: 'secrets/db-password', service: 'services/shop' }
    routes.task = `tasks/${id}`
    for (const list of ['nodes', 'secrets', 'services', 'tasks', 'tokens', 'operators', 'audit']) routes[list] = list
    for (const [name, route] of Object.entries(routes))
      for (const width of [1280, 375])
        for (const scheme of ['light', 'dark']) {
          await open(route, width, scheme)
          await page.screenshot({ path: join(directory, `${name}-${width}-${scheme}.png`), fullPage: true })
        }
  }
} finally {
  await browser.close()
  server.close()
  await bed.close()
  rmSync(identities, { recursive: true })
}
