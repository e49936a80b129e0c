import { html as escapingTag, raw } from 'hono/html'

declare const isMarkup: unique symbol

/** HTML that `html` has made. Everything else is text, and `html` escapes it. */
export interface Markup {
  readonly [isMarkup]: true
  readonly toString: () => string
}

/** A value that a template can hold. `false`, `null` and `undefined` give nothing. */
export type Content = Markup | number | string | false | null | undefined | readonly Content[]

/** The template tag of Hono. Its result is never a promise here, because `Content` admits none. */
export const html = escapingTag as unknown as (parts: TemplateStringsArray, ...values: readonly Content[]) => Markup

/** Marks a constant of this package, or text that `html` has made, as HTML. */
export const constantMarkup = raw as unknown as (constant: string) => Markup

/** Puts `separator` between the items. */
export const joinContent = (items: readonly Content[], separator: Content = ', '): Content =>
  items.map((item, at) => [at > 0 && separator, item])
