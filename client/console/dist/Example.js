import{F as e,L as p,U as h,bt as r,dt as i,mt as a,ot as o,pt as s,rt as c,vt as m}from"./svelte.js";import{W as u,tt as d,vn as f}from"./parts.js";import{t}from"./Review.js";import{l,n}from"./existing.js";var g=Object.entries(Object.assign({"../../../../examples/shop/applications.yaml":`# A profile is a layer that applications share: the values of \`gold\` apply to both applications that use it.
checkout: {profiles: [gold], description: accepts orders}
payments: {profiles: [gold], description: processes payments}
storefront: {description: shows the products}
`,"../../../../examples/shop/bindings.yaml":`# Bindings of documents to schemas. \`catalogue:\` selects a schema that is included in Meridian.
- {document: '*/retry', schema: 'catalogue:retry'}
- {document: checkout/limits, schema: limits}
- {document: payments/database, schema: 'catalogue:connection-pool'}
`,"../../../../examples/shop/documents/_all/retry/defaults.yaml":`numRetries: 2
perTryTimeout: 250ms
retryOn: [connect-failure]
`,"../../../../examples/shop/documents/_all/retry/profile/gold.yaml":`numRetries: 4
`,"../../../../examples/shop/documents/checkout/limits/defaults.yaml":`max_items: 50
order_timeout_ms: 3000
payment_timeout_ms: 2000
countries: [DE, FR]
`,"../../../../examples/shop/documents/checkout/limits/environment/prod-eu.yaml":`countries: [IT]
`,"../../../../examples/shop/documents/checkout/limits/environment/prod.yaml":`max_items: 100
`,"../../../../examples/shop/documents/payments/database/defaults.toml":`poolName = "ledger"
maximumPoolSize = 10
minimumIdle = 2
connectionTimeout = 2000
validationTimeout = 1000
`,"../../../../examples/shop/documents/payments/database/environment/prod.toml":`maximumPoolSize = 40
`,"../../../../examples/shop/documents/storefront/page/defaults.json":`{"title": "Shop", "basket": {"max_items": "\${ref:checkout/limits#/max_items}"}}
`,"../../../../examples/shop/environments.yaml":`# Environments for which documents are resolved. An environment inherits from its parent.
base: {description: values for all environments}
staging: {parent: base}
prod: {parent: base, approvals: 1, description: changes require the approval of another person}
prod-eu: {parent: prod, approvals: 1}
`,"../../../../examples/shop/schemas/limits.yaml":`title: Limits of an order
type: object
required: [max_items, order_timeout_ms]
additionalProperties: false
properties:
  max_items: {type: integer, minimum: 1, maximum: 500, description: Maximum number of items in an order}
  order_timeout_ms: {type: integer, minimum: 100, description: Time limit for an order}
  payment_timeout_ms: {type: integer, minimum: 100, description: Time limit for the payment of an order}
  countries: {type: array, items: {type: string, pattern: '^[A-Z]{2}$'}, x-meridian-merge: unique}
x-meridian-rules:
  - rule: self.payment_timeout_ms < self.order_timeout_ms
    message: the payment timeout must be less than the order timeout
`})).map(([e,p])=>({path:e.slice(26),text:p})),_=p(`<div class="form"><p class="muted">A shop with three applications, four environments of which two need approvals, shared defaults, and a schema. It is ordinary configuration that you can change and delete.</p> <!></div>`);function v(p,v){a(v,!0);let y=new f(()=>n);d(p,{title:`Load the example`,get onclose(){return v.onclose},wide:!0,children:(p,a)=>{var s=_(),d=o(c(s),2);u(d,{get of(){return y},children:(e,p=r)=>{{let r=i(()=>l(g,p()));t(e,{get edits(){return h(r)},name:`example`,suggestion:`Load the example of a shop`,get oncancel(){return v.onclose}})}},$$slots:{default:!0}}),m(s),e(p,s)},$$slots:{default:!0}}),s()}export{v as default};