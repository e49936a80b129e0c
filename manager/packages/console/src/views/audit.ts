import { formatInstant, formatNumber } from '../html/format.ts'
import { renderList } from '../html/list.ts'
import { type Content, html } from '../html/markup.ts'
import { detail, type ItemSection, identifier, itemLink, muted, panel, pathOf } from '../html/parts.ts'
import type { AuditRecord, AuditTarget } from '../ports.ts'
import type { View, ViewContext } from '../view.ts'

// Limit: audit records that one search looks through. Beyond it: a link leads to the older ones.
const MAX_RECORDS = 2000
// Limit: targets that are shown for one audit record. Beyond it: a search shows those that match.
const MAX_SHOWN_TARGETS = 5

const SECTIONS: ReadonlyMap<string, ItemSection> = new Map([
  ['node', 'nodes'],
  ['secret', 'secrets'],
  ['service', 'services'],
  ['task', 'tasks'],
])

const formatDetails = ({ kind: _kind, id: _id, name: _name, ...details }: AuditTarget): string =>
  Object.entries(details)
    .map(([key, value]) => `${key}: ${value}`)
    .join(' · ')

const textOf = (target: AuditTarget): string => `${target.kind} ${target.name ?? ''} ${formatDetails(target)}`

function renderTarget(context: ViewContext, target: AuditTarget): Content {
  const { kind, id, name } = target
  const [section, key, details] = [SECTIONS.get(kind), name ?? id, formatDetails(target)]
  const label = name ?? (id !== undefined && identifier(id))
  const item = section === undefined || key === undefined ? label : itemLink(context, section, key, label)
  return [html`<p>${muted(kind)} ${item}</p>`, details !== '' && detail(details)]
}

function renderTargets(context: ViewContext, { targets, omitted = 0 }: AuditRecord): Content {
  const words = context.query.get('q')?.toLowerCase().split(/\s+/, MAX_SHOWN_TARGETS) ?? []
  const rankOf = (target: AuditTarget): number =>
    words.filter((word) => `${textOf(target)} ${target.id ?? ''}`.toLowerCase().includes(word)).length
  const shown = targets.toSorted((a, b) => rankOf(b) - rankOf(a)).slice(0, MAX_SHOWN_TARGETS)
  const more = targets.length - shown.length + omitted
  return [shown.map((target) => renderTarget(context, target)), more > 0 && detail(`and ${formatNumber(more)} more`)]
}

/** Reads the newest records, or those before a number. One more record shows that the trail begins earlier. */
async function readRecords({ manager }: ViewContext, before: number | null) {
  const read = async (range: { readonly after: number } | { readonly last: number }): Promise<AuditRecord[]> => {
    const records: AuditRecord[] = []
    for await (const record of manager.audit?.(range) ?? []) {
      if (record.number >= (before ?? Infinity)) break
      if (records.push(record) > 2 * MAX_RECORDS) records.splice(0, MAX_RECORDS - 1)
    }
    return records
  }
  const after = Math.max(0, (before ?? 0) - MAX_RECORDS - 2)
  const near = await read(before === null ? { last: MAX_RECORDS + 1 } : { after })
  // The numbers have a gap at each restore, so older records may have much lower numbers.
  const records = near.length > MAX_RECORDS || after === 0 ? near : await read({ after: 0 })
  return { hasOlder: records.length > MAX_RECORDS, records: records.slice(-MAX_RECORDS) }
}

export async function showAudit(context: ViewContext): Promise<View> {
  const [given, q] = [context.query.get('before') ?? '', context.query.get('q') ?? '']
  const { records, hasOlder } = await readRecords(context, /^\d{1,15}$/.test(given) ? Number(given) : null)
  const [first, last] = [records[0]?.number ?? 0, records.at(-1)?.number ?? 0]
  const older = pathOf(context, 'audit', { q, before: String(first) })
  const list = renderList(context, {
    noun: 'records',
    isMain: true,
    items: records.toReversed(),
    columns: {
      When: ({ at, number }) => [html`<span class="time">${formatInstant(at)}</span>`, detail(`record ${number}`)],
      Who: ({ by: { kind, name, id } }) => [
        html`<b>${name ?? kind}</b>`,
        name === undefined ? id !== undefined && detail(identifier(id)) : detail(kind),
      ],
      What: ({ operation }) => identifier(operation),
      'On what': (record) => renderTargets(context, record),
    },
    textsOf: ({ at, by, operation, targets }) => [
      formatInstant(at),
      by.kind,
      by.name,
      operation,
      ...targets.map(textOf),
    ],
    idsOf: ({ by, targets }) => [by, ...targets].flatMap(({ id }) => id ?? []),
    empty: 'There are no records.',
  })
  return {
    title: 'Audit trail',
    summary: [
      'Who changed what.',
      last > 0 && ` Records ${formatNumber(first)} to ${formatNumber(last)}, the newest first.`,
      hasOlder && html` <a href="${older}">Older records</a>`,
    ],
    content: panel(list),
  }
}
