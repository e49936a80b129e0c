import type { Labels } from '../ports.ts'
import type { ViewContext } from '../view.ts'
import { formatInstant, formatRelativeTime, quoteForShell } from './format.ts'
import { type Content, html, joinContent, type Markup } from './markup.ts'

/** The meaning of a colour. */
export type Tone = 'bad' | 'good' | 'plain' | 'warning'

const STATES_BY_TONE: Readonly<Record<Exclude<Tone, 'plain'>, readonly string[]>> = {
  good: ['ready', 'running', 'settled', 'current', 'active'],
  warning: ['changing', 'degraded', 'disconnected', 'drained', 'next', 'previous', 'updating', 'waiting'],
  bad: ['down', 'duplicated', 'failed', 'locked', 'orphaned', 'read-only', 'rejected', 'suspended', 'update-stopped'],
}

export const toneOf = (state: string): Tone =>
  (['good', 'warning', 'bad'] as const).find((tone) => STATES_BY_TONE[tone].includes(state)) ?? 'plain'

export const badge = (state: string, tone: Tone = toneOf(state)): Markup =>
  html`<span class="badge ${tone}">${state}</span>`

export const muted = (content: Content): Markup => html`<span class="muted">${content}</span>`

/** A second line below the main content of a cell. */
export const detail = (content: Content): Markup => html`<div class="detail">${content}</div>`

export const identifier = (id: string): Markup => html`<code class="id">${id}</code>`

// The bundler does not escape a tagged template, and the built file must stay within Latin-1.
export const NOTHING = html`<span class="muted nothing">\u2013</span>`

export const relativeTime = (at: number, now: number): Markup =>
  html`<span class="time" title="${formatInstant(at)}">${formatRelativeTime(at, now)}</span>`

export const fullTime = (at: number, now: number): Markup =>
  html`${formatInstant(at)} <span class="muted time">(${formatRelativeTime(at, now)})</span>`

export const chips = (items: readonly Content[]): Markup =>
  items.length === 0 ? NOTHING : html`<ul class="chips">${items.map((item) => html`<li>${item}</li>`)}</ul>`

export const formatLabels = (labels: Labels = {}): readonly string[] =>
  Object.entries(labels).map(([key, value]) => `${key}=${value}`)

/** A template tag for a command of `leastwise`. Each value becomes one word, and a list becomes several words. */
export function command(parts: TemplateStringsArray, ...values: readonly (string | readonly string[])[]): Markup {
  const words = values.map((value) => [value].flat().map(quoteForShell).join(' '))
  return html`<code class="command">leastwise ${String.raw({ raw: parts }, ...words)}</code>`
}

type Base = Pick<ViewContext, 'base'>

/** A link to a section, with a query. */
export const pathOf = ({ base }: Base, section: string, query?: Readonly<Record<string, string>>): string =>
  `${base}/${section}${query === undefined ? '' : `?${new URLSearchParams(query).toString()}`}`

/** The sections whose items have a page of their own. */
export type ItemSection = 'nodes' | 'secrets' | 'services' | 'tasks'

/** A link to an item. `removeDeadLinks` leaves only the label if the item does not exist. */
export const itemLink = (context: Base, section: ItemSection, name: string, label: Content = name): Markup =>
  html`<a href="${pathOf(context, section)}/${encodeURIComponent(name)}">${label}</a>`

export const secretLinks = (context: Base, secrets: readonly { readonly name: string }[]): Content =>
  secrets.length === 0
    ? NOTHING
    : joinContent([...new Set(secrets.map(({ name }) => name))].map((name) => itemLink(context, 'secrets', name)))

/** The name of a node for people. A node chooses its own host name, which can be empty. */
export const nodeNameOf = (id: string, host: string | null | undefined): string =>
  host !== null && host !== undefined && /[\p{L}\p{N}]/u.test(host) ? host : id

/** A link to a node. It also shows the id, because a node can report the host name of another node. */
export function nodeLink(context: Base, id: string, host?: string | null): Markup {
  const name = nodeNameOf(id, host)
  if (name === id) return itemLink(context, 'nodes', id, identifier(id))
  return html`${itemLink(context, 'nodes', id, name)}${detail(identifier(id))}`
}

export const panel = (content: Content, heading?: string, note?: Content): Markup =>
  html`<section class="panel">${heading !== undefined && html`<h2>${heading}</h2>`}${
    note !== undefined && html`<p class="note">${note}</p>`
  }${content}</section>`

export const sideBySide = (...panels: readonly Content[]): Markup => html`<div class="side-by-side">${panels}</div>`

/** A list of names with their values. A row whose value is `undefined` is left out. */
export const facts = (rows: Readonly<Record<string, Content>>): Markup =>
  html`<dl>${Object.entries(rows).map(([name, value]) => value !== undefined && html`<dt>${name}</dt><dd>${value}</dd>`)}</dl>`

/**
 * A horizontal bar of coloured segments. The text beside the bar has to say the same. The content security policy
 * forbids `style` attributes, so the bar is an SVG.
 */
export function bar(segments: readonly (readonly [count: number, tone: Tone | 'accent'])[], total: number): Markup {
  let start = 0
  const rectangles = segments.map(([count, tone]) => {
    if (count === 0) return null
    // One node among thousands stays visible.
    const width = Math.max(1, (100 * count) / Math.max(total, 1))
    const x = Math.min(start, 100 - width)
    start += width
    return html`<rect class="${tone}" x="${x.toFixed(2)}%" width="${width.toFixed(2)}%" height="100%"/>`
  })
  return html`<svg class="bar" aria-hidden="true">${rectangles}</svg>`
}
