// A compact layout for the Markdown plugin. The plugin's own layout has a heading for each parameter, result and error.
import { readFileSync } from 'node:fs'
import { makeRecursiveVisitor, PageKind, ReflectionKind } from 'typedoc'
import { MarkdownTheme, MarkdownThemeContext, ModuleRouter } from 'typedoc-plugin-markdown'

/** The variable by which the manual calls the methods of a type, as in `ca.evict`. Each such method gets a heading. */
const RECEIVERS = JSON.parse(readFileSync(new URL('typedoc-receivers.json', import.meta.url), 'utf8'))

const HEADER = '<!-- npm run generate makes this page from the doc comments. -->'
const MANAGER_NOTE = 'An example may need [an open `manager`, `agent` or `node`](README.md#run-an-example).'
const TYPE_KINDS = ReflectionKind.Interface | ReflectionKind.TypeAlias | ReflectionKind.Class

const joinParagraphs = (...parts) => parts.flat(Number.POSITIVE_INFINITY).filter(Boolean).join('\n\n')
const listItem = (text) => `- ${text.replaceAll(/\n(?!\n)/g, '\n  ')}`
const byName = (left, right) => left.name.localeCompare(right.name, 'en')

const signaturesOf = ({ signatures, type }) => signatures ?? type?.declaration?.signatures ?? []
const isCall = (declaration) =>
  declaration.kindOf(ReflectionKind.Constructor) ||
  (!declaration.kindOf(TYPE_KINDS) &&
    signaturesOf(declaration).some(({ kind }) => kind === ReflectionKind.CallSignature))
const ownMembersOf = ({ children = [] }) => children.filter(({ flags }) => !flags.isInherited)
const hasHeading = (member) => Object.hasOwn(RECEIVERS, member.parent.name) && isCall(member) && /^\w/.test(member.name)

/** The title of a type begins with "Type", because `OpenCa` and `openCa` would have the same anchor. */
function titleOf(declaration) {
  if (declaration.kindOf(TYPE_KINDS)) return `Type \`${declaration.name}\``
  if (declaration.parent.kindOf(ReflectionKind.Module)) return `\`${declaration.name}\``
  const receivers = [RECEIVERS[declaration.parent.name]].flat()
  return receivers.map((receiver) => `\`${receiver}.${declaration.name}\``).join(', ')
}

/** Gives each section the anchor that GitHub makes of its title. A member without a heading has that of its type. */
export class PageRouter extends ModuleRouter {
  buildPages({ apiPages }) {
    for (const { module, path, sections } of apiPages) {
      this.fullUrls.set(module, path)
      for (const section of sections)
        for (const target of [section, ...(section.children ?? [])]) {
          const title = titleOf(hasHeading(target) && !target.flags.isInherited ? target : section)
          const anchor = title.toLowerCase().replaceAll(/[`.,]/g, '').replaceAll(' ', '-')
          this.anchors.set(target, anchor)
          this.fullUrls.set(target, `${path}#${anchor}`)
        }
    }
    return apiPages.map(({ module, path }) => ({ kind: PageKind.Reflection, model: module, url: path }))
  }
}

/** The plugin writes each name of a type as code of its own. This makes one piece of the code between two links. */
function joinCode(markdown) {
  const pieces = markdown.replaceAll(/\\<`ArrayBufferLike`\\>|`readonly` |;(?= \\\})/g, '').split(/(\[`\w+`\]\(.+?\))/)
  const asCode = (piece) => piece.replaceAll(/\\(.)|[`*]/g, '$1').replace(/\S(.*\S)?/, '`$&`')
  return pieces.map((piece, at) => (at % 2 === 0 ? asCode(piece) : piece)).join('')
}

class CompactContext extends MarkdownThemeContext {
  textOf(parts = []) {
    const asCode = (link) => (link.target ? { ...link, tag: '@linkcode' } : { kind: 'code', text: `\`${link.text}\`` })
    return this.helpers.getCommentParts(parts.map((part) => (part.tag === '@link' ? asCode(part) : part))).trim()
  }

  commentsOf = (declaration) =>
    [declaration, ...declaration.getAllSignatures(), ...signaturesOf(declaration)].flatMap(
      ({ comment }) => comment ?? [],
    )

  summariesOf = (declaration) => [...new Set(this.commentsOf(declaration).map(({ summary }) => this.textOf(summary)))]

  tagsOf(declaration, name) {
    const tags = this.commentsOf(declaration).flatMap((comment) => comment.getTags(name))
    return [...new Set(tags.map(({ content }) => this.textOf(content)))]
  }

  /** The declaration as code, with a link for each of our types. A call has one for each of its signatures. */
  headsOf(declaration) {
    const { name, flags, typeParameters, extendedTypes = [] } = declaration
    const typeOf = (type) => this.partials.someType(type)
    // The plugin writes `new` for a constructor.
    const ownName = declaration.kindOf(ReflectionKind.Constructor) ? '' : name
    const shownName = `${flags.isStatic ? 'static ' : ''}${ownName}${flags.isOptional ? '?' : ''}`
    if (isCall(declaration))
      return signaturesOf(declaration).map((each) =>
        joinCode(shownName + this.partials.functionType([each], { typeSeparator: ': ' })),
      )
    const type = this.helpers.getDeclarationType(declaration)
    if (!declaration.kindOf(TYPE_KINDS)) return [joinCode(`${shownName}: ${typeOf(type)}`)]
    const generics = typeParameters ? `<${typeParameters.map((each) => each.name).join(', ')}>` : ''
    if (declaration.type) return [joinCode(`${name}${generics} = ${typeOf(type)}`)]
    const parents = extendedTypes.length > 0 ? ` extends ${extendedTypes.map(typeOf).join(', ')}` : ''
    const calls = signaturesOf(declaration).map((each) => joinCode(this.partials.functionType([each])))
    const keys = (declaration.indexSignatures ?? []).map((each) => joinCode(this.partials.indexSignature(each)))
    return [...(generics || parents ? [joinCode(name + generics + parents)] : []), ...calls, ...keys]
  }

  /** The members of inline types are printed with the declaration, so only those with a comment get a list item. */
  inlineItemsOf(declaration) {
    const items = []
    const visitor = makeRecursiveVisitor({
      reflection: ({ declaration: inline }) => {
        const members = ownMembersOf(inline).filter((member) => this.notesOf(member).length > 0 || member.comment)
        const methods = ownMembersOf(inline).filter((member) => member.signatures?.[0].comment)
        items.push(...[...new Set([...members, ...methods])].map((member) => this.itemOf(member)))
      },
      union: ({ types, elementSummaries = [] }) => {
        for (const [at, summary] of elementSummaries.entries())
          if (summary.length > 0)
            items.push(listItem(`${joinCode(this.partials.someType(types[at]))}. ${this.textOf(summary)}`))
      },
    })
    const signatures = signaturesOf(declaration)
    const typed = [declaration, ...signatures, ...signatures.flatMap(({ parameters = [] }) => parameters)]
    for (const { type } of typed) type?.visit(visitor)
    return items
  }

  /** The list items for the parameters, the result, the errors and the inline members. */
  notesOf(declaration) {
    const parameters = [declaration, ...signaturesOf(declaration)]
      .flatMap((each) => [...(each.typeParameters ?? []), ...(each.parameters ?? [])])
      .filter(({ comment }) => comment?.summary.length > 0)
    const notes = [
      ...parameters.map(({ name, comment }) => `\`${name}\`: ${this.textOf(comment.summary)}`),
      ...this.tagsOf(declaration, '@returns').map((text) => `**Returns:** ${text}`),
      ...this.tagsOf(declaration, '@throws').map((text) => `**Throws** ${text}`),
    ]
    return [...new Set([...notes.map(listItem), ...this.inlineItemsOf(declaration)])]
  }

  examplesOf = (declaration) =>
    this.tagsOf(declaration, '@example').map((code) =>
      /\bassert\./.test(code) ? code.replace('```ts\n', "$&import assert from 'node:assert/strict'\n") : code,
    )

  itemOf(member) {
    const text = joinParagraphs(this.summariesOf(member), this.examplesOf(member))
    const head = this.headsOf(member).join(', ')
    return listItem([text ? `${head}. ${text}` : head, ...this.notesOf(member)].join('\n'))
  }

  sectionOf(declaration, level = '###') {
    const members = ownMembersOf(declaration)
    const items = members.filter((member) => !hasHeading(member)).map((member) => this.itemOf(member))
    return joinParagraphs(
      `${level} ${titleOf(declaration)}`,
      this.headsOf(declaration),
      this.summariesOf(declaration),
      this.examplesOf(declaration),
      [...this.notesOf(declaration), ...items].join('\n'),
      members.filter(hasHeading).map((method) => this.sectionOf(method, '####')),
    )
  }

  /** A signature and one sentence. */
  briefSectionOf(declaration) {
    const [summary = ''] = this.summariesOf(declaration).filter(Boolean)
    const sentence = /^.*?\.(?:\*\*)?(?=\s+[A-Z`[*-]|$)/s.exec(summary)?.[0] ?? summary
    const members = ownMembersOf(declaration).flatMap((member) => this.headsOf(member))
    return joinParagraphs(`### ${titleOf(declaration)}`, this.headsOf(declaration), sentence, members.join(', '))
  }

  pageOf({ module, exports, sections, isOfSdk, isParts }) {
    const linkTo = ([name, target]) => `[\`${name}\`](${this.urlTo(target)})`
    const listLinks = (lead, entries) => entries.length > 0 && `${lead} ${entries.map(linkTo).join(', ')}.`
    const mainPage = this.page.project.apiPages.find((each) => `${each.module.name}/parts` === module.name)
    const calls = sections.filter(isCall)
    const types = sections.filter((each) => each.kindOf(TYPE_KINDS)).sort(byName)
    const groups = {
      Calls: calls,
      Values: sections.filter((each) => !calls.includes(each) && !types.includes(each)),
      Types: types.filter(({ isInner }) => !isInner),
      'Types that are not exported': types.filter(({ isInner }) => isInner),
    }
    const elsewhere = [...exports].filter(
      ([name, target]) => !mainPage?.exports.has(name) && (target.parent !== module || target.name !== name),
    )
    return joinParagraphs(
      HEADER,
      `# ${module.name}`,
      mainPage &&
        listLinks('It exports the names on this page, and those of', [[mainPage.module.name, mainPage.module]]),
      isOfSdk === false && !isParts && MANAGER_NOTE,
      listLinks(
        'Calls:',
        calls.filter(({ isBrief }) => !isBrief).map((each) => [each.name, each]),
      ),
      listLinks('It also exports', elsewhere),
      Object.entries(groups)
        .filter(([, members]) => members.length > 0)
        .map(([title, members]) => [
          `## ${title}`,
          members.map((each) => (each.isBrief ? this.briefSectionOf(each) : this.sectionOf(each))),
        ]),
    )
  }
}

export class CompactTheme extends MarkdownTheme {
  getNavigation = () => []

  reflectionTemplate = (event) => {
    const page = event.project.apiPages.find(({ module }) => module === event.model)
    return new CompactContext(this, event, this.application.options).pageOf(page)
  }
}
