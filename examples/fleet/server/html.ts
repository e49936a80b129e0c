/** Markup that the tag `html` has made. Any other value is text. */
export interface Html {
  readonly markup: string
}

type Value = string | number | Html | readonly Html[]

function toMarkup(value: Value): string {
  if (typeof value !== 'object')
    return String(value).replace(/[&<>"']/g, (character) => `&#${character.charCodeAt(0)};`)
  return 'markup' in value ? value.markup : value.map(toMarkup).join('')
}

/** A template tag that escapes each value, so a name stays text. Always put quotes around an attribute's value. */
export const html = (parts: TemplateStringsArray, ...values: readonly Value[]): Html => ({
  markup: String.raw({ raw: parts }, ...values.map(toMarkup)),
})
