import type { View, ViewContext } from '../view.ts'
import { formatInstant } from './format.ts'
import { type Content, constantMarkup, html } from './markup.ts'
import { STYLE } from './style.ts'

/** An HTTP response. */
export interface Reply {
  readonly status: number
  readonly headers: Readonly<Record<string, string>>
  readonly body: Uint8Array<ArrayBuffer>
}

/** An entry of the navigation. */
export interface Section {
  readonly path: string
  readonly label: string
}

interface Frame extends Pick<ViewContext, 'base' | 'now'> {
  readonly sections: readonly Section[]
  readonly current: Section | undefined
}

const REFUSAL_TEXTS = {
  403: 'You may not see this page.',
  404: 'This page does not exist.',
  405: 'These pages are read-only.',
  500: 'This page could not be made. The log of the server has the cause.',
} as const

/**
 * Control characters, characters without width, and marks that change the direction of text. A worker could disguise a
 * name with them. The selector that gives an emoji its colours stays.
 */
const INVISIBLE_CHARACTERS =
  /[\p{Cc}\p{Cf}\p{Zl}\p{Zp}\p{Default_Ignorable_Code_Point}](?<![\n\t]|\p{Extended_Pictographic}\ufe0f)/gu

function escapeCharacter(character: string): string {
  const code = (character.codePointAt(0) ?? 0).toString(16)
  return code.length > 4 ? `\\u{${code}}` : `\\u${code.padStart(4, '0')}`
}

const encoder = new TextEncoder()

let policy: Promise<string> | undefined

/** The policy allows the one style sheet, by its hash, and the search forms. It allows no script and no request. */
async function buildContentSecurityPolicy(): Promise<string> {
  const hash = btoa(
    String.fromCharCode(...new Uint8Array(await crypto.subtle.digest('SHA-256', encoder.encode(STYLE)))),
  )
  return `default-src 'none'; style-src 'sha256-${hash}'; form-action 'self'; base-uri 'none'; frame-ancestors 'none'`
}

async function renderDocument(status: number, title: string, content: Content): Promise<Reply> {
  const page = html`<!doctype html>
<html lang="en">
<head>
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<title>${title} · Leastwise</title>
<style>${constantMarkup(STYLE)}</style>
</head>
<body>${content}</body>
</html>
`
  const body = encoder.encode(page.toString().replaceAll(INVISIBLE_CHARACTERS, escapeCharacter))
  policy ??= buildContentSecurityPolicy()
  const headers = {
    'content-type': 'text/html; charset=utf-8',
    'content-length': String(body.length),
    'content-security-policy': await policy,
    'cache-control': 'no-store',
    'cross-origin-opener-policy': 'same-origin',
    'cross-origin-resource-policy': 'same-origin',
    'referrer-policy': 'no-referrer',
    'x-content-type-options': 'nosniff',
    ...(status === 405 ? { allow: 'GET, HEAD' } : {}),
  }
  return { status, headers, body }
}

/** Makes a page that holds nothing about the cluster. */
export const renderRefusal = async (status: keyof typeof REFUSAL_TEXTS): Promise<Reply> =>
  await renderDocument(
    status,
    `Error ${status}`,
    html`<main><h1>Error ${status}</h1><p>${REFUSAL_TEXTS[status]}</p></main>`,
  )

/** Makes a page with the navigation. */
export async function renderPage(status: number, view: View, { base, now, sections, current }: Frame): Promise<Reply> {
  const links = sections.map(
    (one) => html`<a href="${base}/${one.path}" aria-current="${one === current ? 'page' : 'false'}">${one.label}</a>`,
  )
  return await renderDocument(
    status,
    view.title,
    html`
<a class="skip" href="#content">Skip to the content</a>
<header><div><span class="brand">Leastwise</span><nav aria-label="Sections">${links}</nav></div></header>
<main id="content">
<div class="title"><h1>${view.title}</h1>${view.summary !== undefined && html`<p>${view.summary}</p>`}</div>
${view.content}
</main>
<footer>Read-only. Made at ${formatInstant(now)}. Reload the page for the current state.</footer>
`,
  )
}
