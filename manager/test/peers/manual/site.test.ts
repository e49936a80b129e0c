import { execFileSync } from 'node:child_process'
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { join, relative, resolve } from 'node:path'
import { fileURLToPath, pathToFileURL } from 'node:url'
import { type Browser, chromium, type Page } from 'playwright-core'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { pages as writtenPages } from '../../../../test/docs/manual-pages.ts'
import { describePeer, needs, program } from '../../../../test/peers/support/needs.ts'

const ROOT = resolve(import.meta.dirname, '../../../..')
const SITE = join(ROOT, 'site')
const urlOf = (path: string): string => pathToFileURL(join(SITE, path)).href

describePeer('the site of the manual in Chromium', needs('chromium'), () => {
  let browser: Browser | undefined
  let page: Page
  let pages: ReadonlyMap<string, string>
  const faults: string[] = []

  beforeAll(async () => {
    execFileSync(process.execPath, [join(ROOT, 'tools/site/site.mjs')])
    const files = readdirSync(SITE, { recursive: true, encoding: 'utf8' }).filter((file) => file.endsWith('.html'))
    pages = new Map(files.map((file) => [file, readFileSync(join(SITE, file), 'utf8')]))
    // No host name resolves, so the browser can read only files.
    const args = ['--no-proxy-server', '--host-resolver-rules=MAP * ~NOTFOUND']
    browser = await chromium.launch({ executablePath: program('chromium'), args })
    page = await browser.newPage()
    // On a busy machine, Mermaid loads for longer than the default of 30 seconds.
    page.setDefaultTimeout(120_000)
    page.on('request', (request) => {
      if (/^(https?|wss?):/.test(request.url())) faults.push(request.url())
    })
    page.on('pageerror', (error) => faults.push(`${page.url()}: ${error.message}`))
  })

  afterAll(async () => {
    await browser?.close()
  })

  /** TypeDoc hides a page until its script has run, and hidden text has no size. */
  async function show(url: string): Promise<void> {
    await page.goto(url)
    await page.locator('.col-content').waitFor()
  }

  it('has a file for each link, and embeds nothing from another host', () => {
    const broken = [...pages].flatMap(([file, html]) =>
      [...html.matchAll(/<(\w+)[^<>]* (?:href|src)="([^"]+)"/g)]
        .filter(([, tag, target]) => {
          const url = new URL(target!, urlOf(file))
          return url.protocol === 'file:' ? !existsSync(fileURLToPath(url)) : tag !== 'a'
        })
        .map(([, , target]) => `${file}: ${target}`),
    )
    expect(pages.size).toBeGreaterThanOrEqual(writtenPages.size)
    expect(broken).toEqual([])
  })

  it('draws a diagram, and understands all others', async () => {
    await show(urlOf('docs/concepts.html'))
    await page.locator('.mermaid svg').waitFor()

    // Loading Mermaid takes a second, so this one page parses the diagrams of all pages.
    const diagrams = [...pages.values()].flatMap((html) => html.match(/(?<=<div class="mermaid">)[^<]+/g) ?? [])
    const refused = await page.evaluate(`Promise.all(${JSON.stringify(diagrams)}.map((html) => {
      const text = new DOMParser().parseFromString(html, 'text/html').body.textContent
      return mermaid.parse(text).then(() => [], () => [text])
    })).then((lists) => lists.flat())`)
    const written = [...writtenPages.values()].flatMap((text) => text.match(/^```mermaid$/gm) ?? [])
    expect(diagrams).toHaveLength(written.length)
    expect(refused).toEqual([])
  })

  /** Types a query on a page, and returns the paths of the results. */
  async function search(start: string, query: string): Promise<readonly string[]> {
    await show(urlOf(start))
    await page.locator('#tsd-search-trigger').click()
    await page.locator('#tsd-search-input').fill(query)
    await page.locator('#tsd-search-results a, #tsd-search-status:not(:empty)').first().waitFor()
    const urls = await page.evaluate<string[]>(
      `[...document.querySelectorAll('#tsd-search-results a')].map((link) => link.href)`,
    )
    return urls.map((url) => relative(SITE, fileURLToPath(url)))
  }

  it.each([
    ['secrets.grant', 'docs/api/secrets-node.html'],
    ['tokens.create', 'docs/api/tokens-node.html'],
    ['rotate secret', 'docs/guides/secrets.html'],
    ['exit code', 'docs/guides/secrets.html'],
    ['evict', 'docs/guides/nodes.html'],
    ['revoke', 'docs/guides/nodes.html'],
    ['revoke token', 'docs/guides/nodes.html'],
    ['renew', 'docs/guides/nodes.html'],
    ['Raft', 'docs/guides/raft.html'],
    ['backup', 'docs/operations/outages.html'],
    ['FIPS', 'docs/reference/compatibility.html'],
    ['secret expire', 'docs/guides/secrets.html'],
    ['SECRET_WRONG_ZONE', 'docs/reference/errors.html'],
  ])('finds "%s" first in %s, and in no page of the manager', async (query, expected) => {
    const results = await search('docs/README.html', query)
    expect(results[0]).toBe(expected)
    expect(results.filter((path) => path.startsWith('manager/docs/'))).toEqual([])
  })

  it.each(['ca.evict', 'identity.serveHttps', 'identity.close', 'task.start', 'journal.append', 'publisher.sign'])(
    'finds the heading of the method %s first',
    async (method) => {
      await search('docs/README.html', method)
      await page.locator('#tsd-search-results a').first().click()
      await page.waitForURL('**/docs/api/*')
      expect(await page.locator('h4:target').textContent()).toContain(method)
    },
  )

  it.each([
    ['docs/README', 'docs/guides/ca.html'],
    ['manager/docs/README', 'manager/docs/tutorial.html'],
  ])('has the chapters of %s.md in its navigation', async (index, start) => {
    const chapters: readonly string[] =
      readFileSync(join(ROOT, `${index}.md`), 'utf8').match(/(?<=^## ).+(?=\n\n- \[)/gm) ?? []
    await show(urlOf(start))
    await page.locator('#tsd-nav-container a').first().waitFor()
    const entries = await page.locator('#tsd-nav-container a').allTextContents()
    expect(chapters.length).toBeGreaterThan(2)
    expect(entries.filter((entry) => chapters.includes(entry))).toEqual(chapters)
  })

  it('gives the manager its own search and navigation', async () => {
    const results = await search('manager/docs/README.html', 'tokens.create')
    expect(results.filter((path) => !path.startsWith('manager/docs/'))).toEqual([])
    await page.keyboard.press('ArrowDown')
    await page.keyboard.press('Enter')
    await page.waitForURL('**/api/leastwise.html#managertokenscreate')
    expect(await page.locator('h4:target').textContent()).toBe('manager.tokens.create')
    expect(await page.locator('#tsd-nav-container a').first().textContent()).toBe('The ready-made manager')
  })

  it("finds a code of the SDK from the manager's manual too", async () => {
    const [first] = await search('manager/docs/README.html', 'PEER_EXPIRED')
    expect(first).toBe('docs/reference/errors.html')
  })

  it('closes the search for a result on the same page', async () => {
    await search('docs/reference/errors.html', 'SECRET_WRONG_ZONE')
    await page.locator('#tsd-search-results a').first().click()
    await page.locator('#tsd-search').waitFor({ state: 'hidden' })
    expect(await page.locator('tr:target td').first().textContent()).toBe('SECRET_WRONG_ZONE')
  })

  it('says when no section has the words', async () => {
    expect(await search('docs/README.html', '<img src=x> (*:')).toEqual([])
    expect(await page.locator('#tsd-search-status').textContent()).toMatch(/^No section/)
  })

  it("folds a guide's setup, and shows its code after a click", async () => {
    await show(urlOf('docs/guides/programs.html'))
    const setup = page.locator('.col-content details pre')
    await page.locator('.col-content summary').waitFor()
    expect(await setup.isVisible()).toBe(false)
    await page.locator('.col-content summary').click()
    expect(await setup.innerText()).toMatch(/^\/\/ with-task\.mjs\nimport /)
  })

  it('clips no code and no table at a width of 1,280 pixels', async () => {
    await page.setViewportSize({ width: 1280, height: 800 })
    await show(urlOf('docs/README.html'))
    // All pages have the same frame, so one page lays out the content of each.
    const clipped = await page.evaluate(`${JSON.stringify([...pages])}.flatMap(([file, html]) => {
      const content = new DOMParser().parseFromString(html, 'text/html').querySelector('.col-content')
      document.querySelector('.col-content').replaceWith(content)
      for (const folded of content.querySelectorAll('details')) folded.open = true
      return [...content.querySelectorAll('pre, pre code, table, p, li')]
        .filter((box) => box.scrollWidth > box.clientWidth + 1)
        .map((box) => file + ': ' + box.textContent.slice(0, 60))
    })`)
    expect(clipped).toEqual([])
  })

  it.each([1280, 375])('breaks no import path inside a word at a width of %i pixels', async (width) => {
    await page.setViewportSize({ width, height: 800 })
    await show(urlOf('index.html'))
    // For each word of each path, the number of lines that it takes.
    const lineCounts = await page.evaluate<number[]>(`[...document.querySelectorAll('code.path')]
      .flatMap((path) => [...path.childNodes].filter((node) => node.nodeType === Node.TEXT_NODE))
      .map((word) => {
        const range = new Range()
        range.selectNode(word)
        return range.getClientRects().length
      })`)
    expect(new Set(lineCounts)).toEqual(new Set([1]))
  })

  it('has had no error in a script, and no request to a host', () => {
    expect(faults).toEqual([])
  })
})
