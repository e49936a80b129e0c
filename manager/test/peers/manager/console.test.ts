import { generateKeyPairSync } from 'node:crypto'
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import axe from 'axe-core'
import { type Manager, type Node, openManager, openNode } from 'leastwise'
import { createIdentityFile } from 'leastwise/operator'
import { type Browser, chromium, type Page } from 'playwright-core'
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest'
import { describePeer, needs, program } from '../../../../test/peers/support/needs.ts'
import { requires } from '../../../../test/support/probes.ts'
import { until } from '../../../../test/support/until.ts'
import { Sandbox } from '../../cluster/support/cluster-processes.ts'

/** Text that would leave an attribute, a title or a cell, and add an element. Its long word must not widen a page. */
const markup = (field: string): string => `${field}"'></title></td><img src=x id=injected>&amp;${'w'.repeat(60)}`

const WIDE = { width: 1280, height: 800 }
const PHONE = { width: 360, height: 740 }

/** Fills a cluster, with markup in each text that is not restricted to letters and digits. */
async function fillCluster(manager: Manager, sandbox: Sandbox): Promise<Node> {
  const labels = (field: string) => ({ note: markup(field) })
  const { token } = await manager.tokens.create({ role: 'worker', zone: 'web', uses: 2, labels: labels('token-label') })
  const node = await openNode({
    directory: sandbox.path('node'),
    name: markup('host'),
    managers: [manager.address],
    token,
  })
  // The node's certificate then expires first, so the overview names the node.
  await manager.settings.update({ nodeCertificateLifetimeMs: 120 * 86_400_000 })
  await manager.nodes.renew(manager.id)
  await manager.nodes.label(node.id, { set: { own: markup('node-label') } })
  node.run('serve', async (_task, { signal }) => {
    await once(signal, 'abort')
  })
  node.run('fail', ({ spec }) => {
    throw new Error(markup(String(spec)))
  })
  await manager.secrets.create({
    name: 'db',
    value: 'correct horse',
    labels: { [markup('key')]: markup('secret-label') },
  })
  await manager.secrets.update('db', 'battery staple')
  // These fill a second page of the list.
  await manager.secrets.import(Array.from({ length: 50 }, (_, at) => `spare_${at}=spare`).join('\n'))
  await manager.services.apply({ name: 'shop', handler: 'serve', secrets: { db: 'db' }, monitorMs: 0 })
  await manager.services.apply({ name: 'broken', handler: 'fail', spec: 'service-error' })
  await manager.services.apply({ name: 'image', image: 'registry.invalid/app:1', nodeLabels: labels('wanted-label') })
  await manager.services.apply({ name: 'program', zone: 'none', command: [markup('program')] })
  await manager.services.apply({ name: 'shell', zone: 'none', command: ['PGPASSWORD=hunter2 psql -h db'] })
  await manager.tasks.ended((await manager.tasks.create({ handler: 'fail', spec: 'task-error' })).id)
  const keys = JSON.stringify({
    keys: [generateKeyPairSync('ec', { namedCurve: 'P-256' }).publicKey.export({ format: 'jwk' })],
  })
  const claims = { sub: markup('claim'), [markup('claim-name')]: 'yes' }
  await manager.joinRules.create({ name: 'ci', issuer: markup('issuer'), claims, keys, labels: labels('rule-label') })
  await manager
    .as({ name: markup('user') })
    .operators.issue({ name: 'alice', csr: await createIdentityFile(sandbox.path('alice')) })
  await manager.services.settled('shop')
  await until('a failing service', () => manager.services.inspect('broken').state === 'waiting')
  return node
}

describePeer('the console in Chromium', needs('chromium'), () => {
  const sandbox = new Sandbox()
  let manager: Manager | undefined
  let node: Node | undefined
  let browser: Browser | undefined
  let page: Page
  let link: string
  let base: string
  const requested: string[] = []
  const complaints: string[] = []

  beforeAll(async () => {
    manager = await openManager({ directory: sandbox.path('manager'), listen: '127.0.0.1:0' })
    const served = sandbox.start(['console', '--data', sandbox.path('manager')])
    node = await fillCluster(manager, sandbox)
    link = String((await served.wait('link'))['url'])
    base = link.replace(/\?.*/, '')
    // No host name resolves, so the browser reaches only the console.
    const args = ['--no-proxy-server', '--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1']
    browser = await chromium.launch({ executablePath: program('chromium'), args })
    page = await browser.newPage()
    page.on('request', (request) => requested.push(`${request.resourceType()} ${request.url()}`))
    page.on('console', (message) => complaints.push(message.text()))
    await page.goto(link)
  })

  afterAll(async () => {
    await browser?.close()
    await node?.close()
    await manager?.close()
    await sandbox[Symbol.asyncDispose]()
  })

  /** Returns the violations that axe-core finds, and a page that is wider than its window. */
  const findFaults = async (): Promise<readonly string[]> =>
    await page.evaluate(async () => {
      const inPage = (globalThis as unknown as { axe: typeof axe }).axe
      const { violations } = await inPage.run({ preload: false, resultTypes: ['violations'] })
      const { scrollWidth, clientWidth } = document.documentElement
      return [
        ...violations.map(({ id, nodes }) => `${id}: ${nodes[0]?.html}: ${nodes[0]?.failureSummary}`),
        ...(scrollWidth > clientWidth ? [`${scrollWidth} pixels wide`] : []),
      ]
    })

  it('shows markup as text in every view, and has no fault of accessibility', async () => {
    const fieldsByView: Readonly<Record<string, readonly string[]>> = {
      '': ['host'],
      nodes: ['host', 'token-label', 'node-label'],
      [`nodes/${node!.id}`]: ['host', 'token-label', 'node-label', 'task-error', 'service-error'],
      [`nodes/${manager!.id}`]: [],
      'secrets?q=db': ['key', 'secret-label'],
      'secrets?page=2': [],
      'secrets/db': ['host', 'key', 'secret-label'],
      services: ['service-error'],
      'services/shell': [],
      'services/broken': ['host', 'service-error'],
      'services/image': ['wanted-label'],
      tasks: ['host', 'task-error'],
      [`tasks/${manager!.tasks.list().find(({ service }) => service === undefined)!.id}`]: ['host', 'task-error'],
      operators: ['user'],
      audit: ['user', 'token-label', 'node-label', 'issuer', 'claim'],
      tokens: ['token-label', 'issuer', 'claim', 'claim-name', 'rule-label'],
      [`nodes?${new URLSearchParams({ zone: markup('zone') }).toString()}`]: ['zone'],
      [`tasks?${new URLSearchParams({ q: markup('q'), state: markup('state') }).toString()}`]: [],
    }
    for (const [route, fields] of Object.entries(fieldsByView)) {
      expect((await page.goto(base + route))?.status(), route).toBe(200)
      const text = (await page.locator('main').textContent())!
      expect(
        fields.filter((field) => !text.includes(markup(field))),
        route,
      ).toEqual([])
      expect(text).not.toMatch(/correct horse|battery staple|SWMTKN|hunter2/)
      expect(await page.locator('#injected, img, script, link, [style]').count(), route).toBe(0)
      await page.evaluate(axe.source)
      for (const [viewport, colorScheme] of [
        [WIDE, 'light'],
        [PHONE, 'dark'],
      ] as const) {
        await page.setViewportSize(viewport)
        await page.emulateMedia({ colorScheme })
        expect(await findFaults(), `${route}, ${colorScheme}`).toEqual([])
      }
    }
    expect(await page.getByRole('searchbox').inputValue()).toBe(markup('q'))
    expect(requested.filter((one) => !one.startsWith(`document ${base}`))).toEqual([])
    expect(complaints).toEqual([])
  })

  it('applies its own style, and would run no script', async () => {
    await page.goto(base)
    const backgroundIn = async (colorScheme: 'dark' | 'light'): Promise<string> => {
      await page.emulateMedia({ colorScheme })
      return await page.evaluate(() => getComputedStyle(document.body).backgroundColor)
    }
    expect(await backgroundIn('dark')).not.toBe(await backgroundIn('light'))
    await expect(page.addScriptTag({ content: 'document.title = "ran"' })).rejects.toThrow('Content Security Policy')
    expect(await page.title()).toBe('Overview · Leastwise')
  })

  it('works by keyboard', async () => {
    const { keyboard } = page
    const focused = async (): Promise<string> =>
      await page.evaluate(() => document.activeElement?.ariaLabel ?? document.activeElement?.textContent ?? '')
    const tabTo = async (name: string): Promise<void> => {
      for (let left = 80; left > 0 && (await focused()) !== name; left -= 1) await keyboard.press('Tab')
      expect(await focused()).toBe(name)
      expect(await page.evaluate(() => getComputedStyle(document.activeElement!).outlineStyle)).toBe('solid')
    }
    const enter = async (route: string): Promise<void> => {
      await keyboard.press('Enter')
      await page.waitForURL(base + route)
    }
    await page.setViewportSize(WIDE)
    await page.goto(base)
    await tabTo('Secrets')
    await enter('secrets')
    await tabTo('Next')
    await enter('secrets?page=2')
    await tabTo('Skip to the content')
    await enter('secrets?page=2#content')
    await keyboard.press('Tab')
    expect(await focused()).toBe('Search secrets')
    await keyboard.type('db')
    await keyboard.press('Enter')
    await page.waitForURL((url) => url.search === '?q=db')
    await tabTo('db')
    await enter('secrets/db')
    expect(await page.getByRole('heading', { level: 1 }).textContent()).toBe('db')
  })

  it('stays with the older records of the audit trail, on the next page and in a search', async () => {
    await Promise.all(Array.from({ length: 2100 }, (_, at) => manager!.settings.update({ taskHistory: 2000 + at })))
    await page.goto(`${base}audit`)
    await page.getByRole('link', { name: 'Older records' }).click()
    await page.getByText('Records 1 to').waitFor()
    await page.getByRole('link', { name: 'Next' }).click()
    await page.getByText('Page 2 of').waitFor()
    expect(await page.locator('main').textContent()).toContain('Records 1 to')
    await page.getByRole('searchbox').fill('operator/issue')
    await page.getByRole('button', { name: 'Search' }).click()
    await page.waitForURL((url) => url.searchParams.has('q'))
    expect(await page.locator('tbody tr').count()).toBe(1)
  })

  it(
    'names the service of a killed worker, and does not count its task as running',
    requires('namespaces'),
    async () => {
      const runningTile = page.getByRole('link', { name: 'Running tasks' }).locator('b')
      const readRunning = async (): Promise<number> => {
        await page.goto(base)
        return Number(await runningTile.textContent())
      }
      await manager!.services.remove('broken')
      await expect.poll(readRunning).toBe(1)
      const { token } = await manager!.tokens.create({ role: 'worker', zone: 'alone' })
      const flags = [
        '--data',
        sandbox.path('alone'),
        '--join',
        manager!.address,
        '--token-file',
        sandbox.tokenFile(token),
      ]
      const worker = sandbox.start(['worker', ...flags])
      await manager!.services.apply({ name: 'lonely', zone: 'alone', command: ['sleep', '600'], lostAfterMs: 1000 })
      await expect.poll(readRunning, { timeout: 60_000 }).toBe(2)
      await worker.kill('SIGKILL')
      await expect.poll(readRunning, { timeout: 60_000 }).toBe(1)
      await until('the condition', () => manager!.services.inspect('lonely').state === 'waiting')
      await page.goto(base)
      expect(await page.locator('main').textContent()).toContain('The service lonely does not run as it should.')
    },
  )

  it('can be reloaded after a link on another site has opened it', async () => {
    const url = String((await sandbox.start(['console', '--data', sandbox.path('manager')]).wait('link'))['url'])
    const tab = await browser!.newPage()
    await tab.goto(`data:text/html,<a href="${url}">link</a>`)
    await tab.click('a')
    await tab.getByRole('heading', { name: 'Overview' }).waitFor()
    expect((await tab.reload())?.status()).toBe(200)
  })

  it('keeps its cookie from another server on this machine, and the used link from another browser', async () => {
    const seen: unknown[] = []
    const other = createServer(({ headers }, response) => {
      seen.push(headers.cookie, headers.referer)
      response.end()
    })
    await once(other.listen(0, '127.0.0.1'), 'listening')
    onTestFinished(() => other.close().closeAllConnections())
    const url = `http://127.0.0.1:${(other.address() as AddressInfo).port}/`
    expect((await page.goto(link))?.status()).toBe(200)
    await page.evaluate((to) => location.assign(to), url)
    await page.waitForURL(url)
    expect(seen.slice(0, 2)).toEqual([undefined, undefined])
    expect((await (await browser!.newPage()).goto(link))?.status()).toBe(403)
  })
})
