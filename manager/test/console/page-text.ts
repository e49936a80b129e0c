import { type ConsoleManager, createConsole } from 'leastwise/console'

const ENTITIES: Readonly<Record<string, string>> = { amp: '&', lt: '<', gt: '>', quot: '"', '#39': "'" }

/** The text of some HTML, with one space in place of each tag. */
export const textOf = (html: string): string =>
  html
    .replaceAll(/<style>.*?<\/style>|<[^>]*>/gs, ' ')
    .replaceAll(/&(\w+|#39);/g, (_all, name: string) => ENTITIES[name]!)
    .replaceAll(/\s+/g, ' ')
    .trim()

export interface Page {
  readonly status: number
  readonly html: string
  readonly text: string
  /** The text of each row of each table. */
  readonly rows: readonly string[]
}

/** Returns a function that reads a page as an authorized user. */
export function createPageReader(manager: ConsoleManager, now = Date.now): (route: string) => Promise<Page> {
  const { fetch } = createConsole({ manager, authorize: () => true, now })
  return async (route) => {
    const response = await fetch(new Request(`http://console.invalid${route}`))
    const html = await response.text()
    const rows = [...html.matchAll(/<tr><td.*?<\/tr>/gs)].map(([row]) => textOf(row))
    return { status: response.status, html, text: textOf(html), rows }
  }
}

/** Returns where the links of a page lead, as a browser at `url` resolves them. */
export const linksOf = (html: string, url: URL | string): readonly URL[] =>
  [...html.matchAll(/<a [^>]*href="([^"#]+)"/g)].map(([, link]) => new URL(textOf(link!), url))
