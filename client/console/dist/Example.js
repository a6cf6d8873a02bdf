import{y as l,j as p,l as c,H as d,i as u,g as _,L as h,u as g,k as f}from"./svelte.js";import{R as y,Q as v,am as x}from"./parts.js";import{R as b}from"./Review.js";import{r as k,e as w}from"./existing.js";import"./feed.js";import"./index.js";import"./PlanView.js";const R=`# A profile is a layer that applications share: the values of \`gold\` apply to both applications that use it.
checkout: {profiles: [gold], description: accepts orders}
payments: {profiles: [gold], description: processes payments}
storefront: {description: shows the products}
`,L=`# Bindings of documents to schemas. \`catalogue:\` selects a schema that is included in Meridian.
- {document: '*/retry', schema: 'catalogue:retry'}
- {document: checkout/limits, schema: limits}
- {document: payments/database, schema: 'catalogue:connection-pool'}
`,T=`numRetries: 2
perTryTimeout: 250ms
retryOn: [connect-failure]
`,E=`numRetries: 4
`,O=`max_items: 50
order_timeout_ms: 3000
payment_timeout_ms: 2000
countries: [DE, FR]
`,j=`countries: [IT]
`,P=`max_items: 100
`,S=`poolName = "ledger"
maximumPoolSize = 10
minimumIdle = 2
connectionTimeout = 2000
validationTimeout = 1000
`,$=`maximumPoolSize = 40
`,A='{"title": "Shop", "basket": {"max_items": "${ref:checkout/limits#/max_items}"}}\n',D=`# Environments for which documents are resolved. An environment inherits from its parent.
base: {description: values for all environments}
staging: {parent: base}
prod: {parent: base, approvals: 1, description: changes require the approval of another person}
prod-eu: {parent: prod, approvals: 1}
`,I=`title: Limits of an order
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
`,q="../../../../examples/shop/",F=Object.assign({"../../../../examples/shop/applications.yaml":R,"../../../../examples/shop/bindings.yaml":L,"../../../../examples/shop/documents/_all/retry/defaults.yaml":T,"../../../../examples/shop/documents/_all/retry/profile/gold.yaml":E,"../../../../examples/shop/documents/checkout/limits/defaults.yaml":O,"../../../../examples/shop/documents/checkout/limits/environment/prod-eu.yaml":j,"../../../../examples/shop/documents/checkout/limits/environment/prod.yaml":P,"../../../../examples/shop/documents/payments/database/defaults.toml":S,"../../../../examples/shop/documents/payments/database/environment/prod.toml":$,"../../../../examples/shop/documents/storefront/page/defaults.json":A,"../../../../examples/shop/environments.yaml":D,"../../../../examples/shop/schemas/limits.yaml":I}),z=Object.entries(F).map(([t,e])=>({path:t.slice(q.length),text:e}));var H=f('<div class="form"><p class="muted">A shop with three applications, four environments of which two need approvals, shared defaults, and a schema. It is ordinary configuration that you can change and delete.</p> <!></div>');function U(t,e){l(e,!0);const s=new y(()=>k);v(t,{title:"Load the example",get onclose(){return e.onclose},wide:!0,children:(n,M)=>{var o=H(),i=p(c(o),2);x(i,{get of(){return s},children:(a,m=d)=>{{let r=g(()=>w(z,m()));b(a,{get edits(){return _(r)},name:"example",suggestion:"Load the example of a shop",get oncancel(){return e.onclose}})}},$$slots:{default:!0}}),u(n,o)},$$slots:{default:!0}}),h()}export{U as default};
