// Turns the declarations of `api-model.mjs` into the Markdown of the API's pages.
import { posix } from 'node:path'
import { makeRecursiveVisitor, ReflectionKind } from 'typedoc'
import { commentOf, isOptional, membersOf, optionsOf, signaturesOf } from './api-model.mjs'
import { formatTypeParameters } from './api-types.mjs'

const paragraphs = (...parts) => parts.flat(Number.POSITIVE_INFINITY).filter(Boolean).join('\n\n')
const section = (title, ...parts) => paragraphs(parts) && paragraphs(`## ${title}`, parts)
const codeBlock = (text) => `\`\`\`ts\n${text}\n\`\`\``
const inlineCode = (text) => (text.includes('`') ? `\`\` ${text} \`\`` : `\`${text}\``)
const tagsOf = (declaration, name) => commentOf(declaration)?.getTags(name) ?? []

export const hasExample = (declaration) => tagsOf(declaration, '@example').length > 0

/** Writes one parameter a line if the signature is long. */
function formatSignature(name, signature) {
  const parameters = (signature.parameters ?? []).map(
    (each) => `${each.name}${isOptional(each) ? '?' : ''}: ${each.type}`,
  )
  const write = (list) => `${name}${formatTypeParameters(signature)}(${list}): ${signature.type}`
  const short = write(parameters.join(', '))
  return short.length <= 90 ? short : write(`\n${parameters.map((each) => `  ${each},\n`).join('')}`)
}

const typesIn = (signature) => [...(signature.parameters ?? []).map(({ type }) => type), signature.type]

/**
 * Returns the functions that write one page.
 *
 * @param file - The page's name, such as `calls/openManager.md`.
 * @param pages - The page of each declaration that has one.
 * @param homeOf - Returns the page that describes a member.
 * @param requests - The descriptions of each method's operations.
 * @param pathOf - Returns the path of a page in the repository.
 */
export function createPageWriter(file, { pages, homeOf, requests, pathOf }) {
  function pathTo(target) {
    const folder = posix.dirname(pathOf(file))
    return target.replace(/^[^#]+/, (page) => posix.relative(folder, pathOf(page)))
  }
  const link = (text, target) => `[${inlineCode(text)}](${pathTo(target)})`

  /** A member without a page of its own is a heading on the page that describes it. */
  function placeOf(target) {
    const page = pages.get(target) ?? pages.get(target?.inheritedFrom?.reflection)
    if (page !== undefined) return page
    return homeOf(target) === undefined
      ? null
      : `${homeOf(target)}#${target.name.toLowerCase().replaceAll(/[[\]]/g, '')}`
  }

  const markdownOf = (parts = []) =>
    parts
      .map(({ kind, text, target }) => {
        if (kind !== 'inline-tag') return text
        return placeOf(target) === null ? inlineCode(text) : link(text, placeOf(target))
      })
      .join('')
      .trim()

  const description = (declaration) => markdownOf(commentOf(declaration)?.summary)
  const tagTexts = (declaration, name) => tagsOf(declaration, name).map(({ content }) => markdownOf(content))
  const errors = (declaration) => tagTexts(declaration, '@throws').map((text) => `- ${text.replaceAll('\n', ' ')}`)
  const deprecation = (declaration) => tagTexts(declaration, '@deprecated').map((text) => `**Deprecated.** ${text}`)

  function firstSentence(declaration) {
    const text = description(declaration).split('\n\n')[0].replaceAll('\n', ' ')
    return /^.*?\.(?:\*\*)?(?= [A-Z`[*]|$)/.exec(text)?.[0] ?? text
  }

  /** Links to the pages of the exported types that occur in `types`. */
  function linksToTypes(types) {
    const found = new Set()
    const visitor = makeRecursiveVisitor({
      reference: ({ reflection }) => found.add(reflection),
      reflection: ({ declaration }) => {
        const inner = [...signaturesOf(declaration).flatMap(typesIn), ...membersOf(declaration).map(({ type }) => type)]
        for (const type of inner) type?.visit(visitor)
      },
    })
    for (const type of types) type?.visit(visitor)
    const linked = [...found].filter((each) => pages.has(each) && pages.get(each) !== file)
    return linked.map((each) => link(each.name, pages.get(each)))
  }

  function seeTypes(types) {
    const links = linksToTypes(types)
    return links.length === 0 ? '' : `See ${links.join(', ')}.`
  }

  function typeLine(declaration) {
    const { type } = declaration
    const name = pages.has(type.reflection) ? link(String(type), pages.get(type.reflection)) : null
    const parts = [isOptional(declaration) && 'Optional.', `Type: ${name ?? inlineCode(String(type))}.`]
    return [...parts, name === null && seeTypes([type])].filter(Boolean).join(' ')
  }

  const signatureBlock = (name, declaration) => [
    codeBlock(
      signaturesOf(declaration)
        .map((each) => formatSignature(name, each))
        .join('\n'),
    ),
    seeTypes(signaturesOf(declaration).flatMap(typesIn)),
  ]

  const parameterNotes = (declaration) =>
    signaturesOf(declaration)
      .flatMap(({ parameters = [] }) => parameters.filter(({ comment }) => comment !== undefined))
      .map((each) => `- \`${each.name}\`: ${description(each).replaceAll('\n', ' ')}`)
      .join('\n')

  /** A method that has a page of its own gets only its first sentence, and a link. */
  function member(declaration, prefix = '') {
    const name = `${prefix}${declaration.name}`
    const heading = `### ${inlineCode(name)}`
    const ownPage = pages.get(declaration) ?? pages.get(declaration.inheritedFrom?.reflection)
    if (ownPage !== undefined)
      return [heading, `${firstSentence(declaration)} See ${link(posix.basename(ownPage, '.md'), ownPage)}.`]
    const isCall = signaturesOf(declaration).length > 0
    const inner = membersOf(declaration)
    const shownName = `${declaration.name}${isOptional(declaration) ? '?' : ''}`
    return [
      heading,
      isCall ? signatureBlock(shownName, declaration) : typeLine(declaration),
      deprecation(declaration),
      description(declaration),
      parameterNotes(declaration),
      tagTexts(declaration, '@returns').map((text) => `**Returns:** ${text}`),
      errors(declaration).length > 0 && ['**Errors:**', errors(declaration).join('\n')],
      tagTexts(declaration, '@example'),
      requests.get(declaration),
      inner.some((each) => commentOf(each) !== undefined || requests.has(each)) &&
        inner.map((each) => member(each, `${name}.`)),
    ]
  }

  /** Describes the members whose home is this page, and links to the others, by their page. */
  function members(all) {
    const own = all.filter((each) => homeOf(each) === file)
    const homes = [...new Set(all.map(homeOf))].filter((home) => home !== file)
    const lines = homes.map((home) => {
      const links = all
        .filter((each) => homeOf(each) === home)
        .map(
          (each) =>
            `${link(each.name, placeOf(each))}${file.startsWith('calls/') && !isOptional(each) ? ' (required)' : ''}`,
        )
      return `- See ${link(posix.basename(home, '.md'), home)} for ${links.join(', ')}.`
    })
    return [lines.join('\n'), own.map((each) => member(each))]
  }

  const parameter = ({ name, type, fields }) =>
    section(`Fields of \`${name}\``, introduceType(type.reflection), members(fields))

  /** The long description of a type stands on the page of that type. */
  function introduceType(type) {
    if (type === undefined || /^(The o|O)ptions of \S+$/.test(description(type))) return ''
    const isShort = !pages.has(type) || description(type) === firstSentence(type)
    return isShort ? description(type) : `${firstSentence(type)} ${link(type.name, pages.get(type))} has the details.`
  }

  /** An example of a method can use objects that it does not open. */
  function example(declaration) {
    const texts = tagTexts(declaration, '@example')
    const missing = ['manager', 'agent', 'node'].filter((name) =>
      texts.some((text) => new RegExp(`(?<![\\w'./])${name}\\.\\w`).test(text) && !text.includes(`const ${name} `)),
    )
    const names = new Intl.ListFormat('en-GB').format(missing.map((name) => `\`${name}\``))
    const note = `The example needs [an open ${names}](${pathTo('README.md')}#run-an-example).`
    const withAssert = (text) =>
      /\bassert\./.test(text) ? text.replace('```ts\n', "$&import assert from 'node:assert/strict'\n") : text
    return section('Example', missing.length > 0 ? [note, texts] : texts.map(withAssert))
  }

  const importLine = ({ name, kind }, specifier) =>
    codeBlock(
      `import ${[ReflectionKind.Interface, ReflectionKind.TypeAlias].includes(kind) ? 'type ' : ''}{ ${name} } from '${specifier}'`,
    )

  return {
    link,
    firstSentence,

    /** `specifier` is the entry point of a function, and undefined for a method. */
    call: (name, declaration, specifier) =>
      paragraphs(
        `# ${name}`,
        deprecation(declaration),
        description(declaration),
        example(declaration),
        section(
          'Signature',
          specifier === undefined
            ? `It is a method of ${link(declaration.parent.name, pages.get(declaration.parent))}.`
            : `Import it from \`${specifier}\`.`,
          signatureBlock(name, declaration),
          parameterNotes(declaration),
          tagTexts(declaration, '@returns').map((text) => `**Returns:** ${text}`),
        ),
        optionsOf(declaration).map(parameter),
        section(
          'Errors',
          errors(declaration).join('\n'),
          errors(declaration).length > 0 &&
            '[Errors](../../reference/errors.md) has the cause and the remedy of each code.',
        ),
        section('Requests and commands', requests.get(declaration)),
      ),

    type: (declaration, specifier) => {
      const { name, kind, type } = declaration
      const keyword =
        kind === ReflectionKind.Variable ? `const ${name}:` : `type ${name}${formatTypeParameters(declaration)} =`
      return paragraphs(
        `# ${name}`,
        importLine(declaration, specifier),
        deprecation(declaration),
        description(declaration),
        type === undefined &&
          declaration.typeParameters &&
          `Type parameters: ${inlineCode(formatTypeParameters(declaration))}.`,
        kind === ReflectionKind.Interface && declaration.signatures && signatureBlock('', declaration),
        type !== undefined && [codeBlock(`${keyword} ${type}`), seeTypes([type])],
        example(declaration),
        section('Members', members(membersOf(declaration))),
      )
    },
  }
}
