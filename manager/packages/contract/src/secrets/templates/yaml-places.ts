import type { isScalar, parseAllDocuments, Scalar, visit, YAMLMap } from 'yaml'
import type { FindPlaces } from './places.ts'

const NOT_A_VALUE = 'it is in a comment, a key or another part of YAML that is not a value'
const NOT_ALONE: Readonly<Record<string, string>> = {
  PLAIN: 'other text is next to it; put all of the value into double quotes',
  QUOTE_SINGLE: 'single quotes cannot hold every value; take double quotes, or none',
}
const IN_BLOCK = 'a block of text cannot hold every value; write it as the value itself, without | or >'

/** The functions of the package `yaml` that this file uses. */
interface Yaml {
  readonly isScalar: typeof isScalar
  readonly parseAllDocuments: typeof parseAllDocuments
  readonly visit: typeof visit
}

/** Does the parser's check `uniqueKeys` in linear time. The parser compares each pair of keys, which can take seconds. */
function hasKeyTwice({ isScalar }: Yaml, { items }: YAMLMap): boolean {
  const keys = items.flatMap(({ key }) => (isScalar(key) && !Number.isNaN(key.value) ? [key.value] : []))
  return new Set(keys).size < keys.length
}

/** Returns all scalars of a YAML text except the keys, or `null` if the text is not valid YAML. */
function valuesIn(yaml: Yaml, text: string): readonly Scalar[] | null {
  const values: Scalar[] = []
  const maps: YAMLMap[] = []
  try {
    // To quote the line of each error, the parser would need quadratic time for a run of empty lines.
    const options = { logLevel: 'silent', prettyErrors: false, uniqueKeys: false } as const
    for (const document of [yaml.parseAllDocuments(text, options)].flat()) {
      if (document.errors.length > 0) return null
      yaml.visit(document, {
        Map: (_key, node) => {
          maps.push(node)
        },
        Scalar: (key, node) => {
          if (key !== 'key') values.push(node)
        },
      })
    }
    return maps.some((map) => hasKeyTwice(yaml, map)) ? null : values
  } catch {
    // The parser throws if the text is nested too deeply.
    return null
  }
}

/**
 * Returns the function that finds the places in a YAML template.
 *
 * @param yaml - The YAML parser. It is passed in so that it can be loaded on demand.
 */
export const inYaml =
  (yaml: Yaml): FindPlaces =>
  (text, marks) => {
    const values = valuesIn(yaml, text)
    if (values === null) return null
    return marks.map((mark) => {
      const value = values.find(({ range }) => range != null && range[0] <= mark && mark < range[1])
      if (value?.range == null) return NOT_A_VALUE
      if (value.type === 'QUOTE_DOUBLE') return ['', 'yaml', '']
      const [from, to] = value.range
      if (value.type === 'PLAIN' && to - from === 1) return ['"', 'yaml', '"']
      return NOT_ALONE[value.type ?? ''] ?? IN_BLOCK
    })
  }
