// The three forms of the main page. A refused form comes back open, with its input and with the reason.
import { type Html, html } from './html.ts'
import { createFormId } from './sent-forms.ts'

export type FormPath = '/customers' | '/machines' | '/secret'

export interface RefusedForm {
  readonly path: FormPath
  readonly reason: string
  readonly name: string
  readonly customer: string
  readonly secret: string
}

function form(path: FormPath, label: string, refused: RefusedForm | undefined, fields: Html): Html {
  return html`<form method="post" action="${path}" aria-label="${label}">
    ${refused === undefined ? '' : html`<p class="notice bad" role="alert" tabindex="-1" autofocus>${refused.reason}</p>`}
    <input type="hidden" name="formId" value="${createFormId()}">
    ${fields}
  </form>`
}

/** A password field would drop the line ends of a key. The browser must neither store, correct nor spell-check the text. */
function secretField(label: string, refused: RefusedForm | undefined): Html {
  // A browser drops the first line end of this element.
  return html`<label>${label}
    <textarea name="secret" autocomplete="off" autocapitalize="off" autocorrect="off" spellcheck="false"
      required>${`\n${refused?.secret ?? ''}`}</textarea>
  </label>`
}

function customerField(customers: readonly string[], refused: RefusedForm | undefined): Html {
  const option = (customer: string): Html =>
    html`<option ${customer === refused?.customer ? 'selected' : ''}>${customer}</option>`
  return html`<label>Customer
    <select name="customer" required>
      <option value="">Choose…</option>
      ${customers.map(option)}
    </select>
  </label>`
}

function customerForm(refused: RefusedForm | undefined): Html {
  const fields = html`<label>Name
      <input name="customer" value="${refused?.customer ?? ''}" placeholder="acme" maxlength="40" autocomplete="off" required>
    </label>
    ${secretField('Secret', refused)}
    <button>Add the customer</button>`
  return form('/customers', 'Add a customer', refused, fields)
}

function machineForm(customers: readonly string[], refused: RefusedForm | undefined): Html {
  const fields = html`<label>Name
      <input name="name" value="${refused?.name ?? ''}" maxlength="100" autocomplete="off" required>
    </label>
    ${customerField(customers, refused)}
    <button class="primary">Get the install command</button>`
  return form('/machines', 'Add a machine', refused, fields)
}

function secretForm(customers: readonly string[], refused: RefusedForm | undefined): Html {
  const fields = html`${customerField(customers, refused)}
    ${secretField('New secret', refused)}
    <button>Change the secret</button>`
  return form('/secret', 'Change a secret', refused, fields)
}

export function formSections(customers: readonly string[], refused?: RefusedForm): Html {
  const refusedAt = (path: FormPath): RefusedForm | undefined => (refused?.path === path ? refused : undefined)
  const openIf = (path: FormPath): string => (refused?.path === path ? 'open' : '')
  const addCustomer = customerForm(refusedAt('/customers'))
  if (customers.length === 0) return html`<section class="card"><h2>Add a customer</h2>${addCustomer}</section>`

  return html`<section class="card"><h2>Add a machine</h2>${machineForm(customers, refusedAt('/machines'))}</section>
    <details class="card" ${openIf('/secret')}>
      <summary>Change a secret</summary>${secretForm(customers, refusedAt('/secret'))}
    </details>
    <details class="card" ${openIf('/customers')}><summary>Add a customer</summary>${addCustomer}</details>`
}
