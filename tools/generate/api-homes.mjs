// Chooses the one page of docs/manager/api that describes a member which several types or calls share.
import { isOptional, membersOf, optionsOf, signaturesOf } from './api-model.mjs'
import { sourceNodes } from './api-types.mjs'

/** A field that so many calls take, such as `signal`, belongs to none of them. */
const MANY_CALLS = 3

/** `Partial` and type arguments can change an inherited member, which then needs a description of its own. */
const shapeOf = (member) => [isOptional(member), signaturesOf(member)[0]?.type ?? member.type].join()

/**
 * Returns a function that gives the page of a member: the first call that takes it as an option, or else the type that
 * declares it, or else the first type that inherits it.
 *
 * @param mainCalls - The most important call comes first. Of other calls, only the parameter `options` counts.
 * @param pages - The page of each declaration that has one.
 * @param requests - The members whose description has a request. Their type counts as the first declaring type.
 */
export function findHomes(mainCalls, pages, requests) {
  const usesByNode = new Map()
  function usesOf(member) {
    const node = sourceNodes.get(member) ?? member
    if (!usesByNode.has(node)) usesByNode.set(node, new Map())
    const byShape = usesByNode.get(node)
    if (!byShape.has(shapeOf(member))) byShape.set(shapeOf(member), { calls: [], declaring: [], others: [] })
    return byShape.get(shapeOf(member))
  }

  const functions = [...pages.keys()].filter((each) => pages.get(each).startsWith('calls/'))
  for (const call of new Set([...mainCalls, ...functions]))
    for (const { name, fields } of optionsOf(call)) {
      const role = mainCalls.includes(call) || name === 'options' ? 'calls' : 'others'
      for (const field of fields) usesOf(field)[role].push(pages.get(call))
    }
  for (const [type, page] of pages)
    if (page.startsWith('types/'))
      for (const member of membersOf(type))
        if (requests.has(member)) usesOf(member).declaring.unshift(page)
        else usesOf(member)[member.inheritedFrom ? 'others' : 'declaring'].push(page)

  return (member) => {
    if (member?.flags === undefined) return undefined
    const uses = usesOf(member)
    const [call] = uses.calls
    return (uses.calls.length < MANY_CALLS ? call : undefined) ?? uses.declaring[0] ?? call ?? uses.others[0]
  }
}
