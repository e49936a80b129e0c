import { type Content, constantMarkup, html } from './html/markup.ts'
import type { ItemSection } from './html/parts.ts'
import type { ConsoleManager } from './ports.ts'

/** Matches what `itemLink` makes. No text on a page can match, because `html` escapes `<` and `"`. */
const ITEM_LINK = /<a href="[^"?]*\/(nodes|secrets|services|tasks)\/([^"/]+)">(.*?)<\/a>/gs

/** Each returns at least those of the wanted items that exist. */
const FINDERS: Readonly<
  Record<ItemSection, (manager: ConsoleManager, wanted: readonly string[]) => Promise<readonly string[]>>
> = {
  nodes: async ({ nodes }, id) => (await nodes.list({ id })).map((node) => node.id),
  secrets: async ({ secrets }, name) => (await secrets.list({ name })).map((secret) => secret.name),
  services: async ({ services }) => (await services.list()).map((service) => service.name),
  tasks: async ({ tasks }, id) => (await tasks.list({ id })).map((task) => task.id),
}

/**
 * Replaces each link to an item that does not exist by its label. Ended tasks and audit records name items that were
 * removed since. The finished page is checked, so that the manager is asked only for the rows that are shown.
 *
 * @param listed - A section whose items the view has just listed.
 */
export async function removeDeadLinks(manager: ConsoleManager, content: Content, listed?: string): Promise<Content> {
  const text = html`${content}`.toString()
  const links = [...text.matchAll(ITEM_LINK)]
  const found = await Promise.all(
    Object.entries(FINDERS).map(async ([section, find]) => {
      const wanted = [...new Set(links.flatMap(([, to, name = '']) => (to === section ? name : [])))]
      const names = wanted.length === 0 || section === listed ? wanted : await find(manager, wanted)
      return names.map((name) => `${section}/${name}`)
    }),
  )
  const existing = new Set(found.flat())
  return constantMarkup(
    text.replaceAll(ITEM_LINK, (link, section: string, name: string, label: string) =>
      existing.has(`${section}/${name}`) ? link : label,
    ),
  )
}
