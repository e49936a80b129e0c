import { formatCount } from '../html/format.ts'
import { renderList } from '../html/list.ts'
import { html } from '../html/markup.ts'
import { badge, command, detail, identifier, NOTHING, panel, pathOf, relativeTime } from '../html/parts.ts'
import type { Operator } from '../ports.ts'
import type { View, ViewContext } from '../view.ts'

const ALL_RIGHTS = 'all rights'

function formatRights({ ownZoneOnly, publishOnly, readOnly, zone }: Operator): string {
  if (publishOnly === true) return 'publish-only'
  if (readOnly === true) return 'read-only'
  return zone === undefined ? ALL_RIGHTS : `zone ${zone}${ownZoneOnly === true ? ', sees no other zone' : ''}`
}

const formatIssuer = ({ rule, issuedBy }: Operator): string | undefined =>
  rule === undefined ? issuedBy?.join(', ') : `join rule ${rule}`

const isActive = ({ state }: Operator): boolean => state === 'active'

export async function showOperators(context: ViewContext): Promise<View> {
  const { manager, now } = context
  const operators = (await manager.operators?.list()) ?? []
  const list = renderList(context, {
    noun: 'operators',
    isMain: true,
    items: operators.toSorted((a, b) => Number(isActive(b)) - Number(isActive(a))),
    columns: {
      Operator: ({ id, name }) => [
        manager.audit === undefined
          ? html`<b>${name}</b>`
          : html`<a href="${pathOf(context, 'audit', { q: id })}">${name}</a>`,
        detail(identifier(id)),
      ],
      State: ({ state }) => badge(state),
      Rights: (one) =>
        isActive(one) && formatRights(one) === ALL_RIGHTS ? badge(ALL_RIGHTS, 'warning') : formatRights(one),
      'Issued by': (one) => formatIssuer(one) ?? NOTHING,
      Expires: ({ state, notAfter }) =>
        notAfter === null || state === 'removed' ? NOTHING : relativeTime(notAfter, now),
      'To remove it': ({ id, state }) => (state === 'removed' ? NOTHING : command`operator rm ${id}`),
    },
    textsOf: (one) => [one.name, one.state, formatRights(one), formatIssuer(one)],
    idsOf: ({ id }) => [id],
    stateOf: ({ state }) => state,
    empty: ['There are no operators. To add one:', command`operator issue NAME --csr FILE --read-only`],
  })
  return {
    title: 'Operators',
    summary: `${formatCount(operators.filter(isActive).length, 'operator')} can call the managers from another machine.`,
    content: panel(list),
  }
}
