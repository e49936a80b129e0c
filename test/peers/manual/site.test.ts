import { execFileSync } from 'node:child_process'
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { fileURLToPath, pathToFileURL } from 'node:url'
import { type Browser, chromium, type Page } from 'playwright-core'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { describePeer, needs, program } from '../support/needs.ts'

const ROOT = resolve(import.meta.dirname, '../../..')
const SITE = join(ROOT, 'site')
const urlOf = (path: string): string => pathToFileURL(join(SITE, path)).href

describePeer('the site of the manual in Chromium', needs('chromium'), () => {
  let browser: Browser | undefined
  let page: Page
  let pages: ReadonlyMap<string, string>
  const faults: string[] = []

  beforeAll(async () => {
    execFileSync(process.execPath, [join(ROOT, 'tools/site.mjs')])
    const files = readdirSync(SITE, { recursive: true, encoding: 'utf8' }).filter((file) => file.endsWith('.html'))
    pages = new Map(files.map((file) => [file, readFileSync(join(SITE, file), 'utf8')]))
    // No host name resolves, so the browser can read only files.
    const args = ['--no-proxy-server', '--host-resolver-rules=MAP * ~NOTFOUND']
    browser = await chromium.launch({ executablePath: program('chromium'), args })
    page = await browser.newPage()
    page.on('request', (request) => {
      if (/^(https?|wss?):/.test(request.url())) faults.push(request.url())
    })
    page.on('pageerror', (error) => faults.push(`${page.url()}: ${error.message}`))
  })

  afterAll(async () => {
    await browser?.close()
  })

  it('has a file for each link, and embeds nothing from another host', () => {
    const broken = [...pages].flatMap(([file, html]) =>
      [...html.matchAll(/<(\w+)[^<>]* (?:href|src)="([^"]+)"/g)]
        .filter(([, tag, target]) => {
          const url = new URL(target!, urlOf(file))
          return url.protocol === 'file:' ? !existsSync(fileURLToPath(url)) : tag !== 'a'
        })
        .map(([, , target]) => `${file}: ${target}`),
    )
    expect(pages.size).toBeGreaterThan(100)
    expect(broken).toEqual([])
  })

  it('draws a diagram, and understands all others', async () => {
    await page.goto(urlOf('index.html'))
    await page.locator('.mermaid svg').waitFor()

    // Loading Mermaid takes a second, so this one page parses the diagrams of all pages.
    const diagrams = [...pages.values()].flatMap((html) => html.match(/(?<=<div class="mermaid">)[^<]+/g) ?? [])
    const refused = await page.evaluate(`Promise.all(${JSON.stringify(diagrams)}.map((html) => {
      const text = new DOMParser().parseFromString(html, 'text/html').body.textContent
      return mermaid.parse(text).then(() => [], () => [text])
    })).then((lists) => lists.flat())`)
    expect(diagrams.length).toBeGreaterThan(10)
    expect(refused).toEqual([])
  })

  it('finds the page of a call by search', async () => {
    await page.goto(urlOf('docs/README.html'))
    await page.locator('#tsd-search-trigger').click()
    const result = page.locator('#tsd-search-results a[href$="/manager.tokens.create.html"]')
    // The index loads in the background, and a query before that finds nothing.
    await expect
      .poll(async () => {
        await page.locator('#tsd-search-input').fill('')
        await page.locator('#tsd-search-input').fill('tokens.create')
        return await result.waitFor({ timeout: 2000 }).then(
          () => true,
          () => false,
        )
      })
      .toBe(true)
    await result.click()
    await expect.poll(async () => await page.locator('h1').textContent()).toBe('manager.tokens.create')
    expect(faults).toEqual([])
  })
})
