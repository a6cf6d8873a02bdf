import{A as e,E as t,F as n,L as r,N,Q as a,U,V,Y,at as l,bt as u,ct as d,dt as p,f,it as m,lt as h,mt as g,ot as _,pt as v,rt as y,st as b,vt as x}from"./svelte.js";import{A,M,et as w,ir as T,j,nr as D}from"./parts.js";import{r as O}from"./feed.js";var k=e=>JSON.stringify(e),S=e=>JSON.stringify(e??{}),E=({application:e,environment:t})=>`from meridian_config import Client

with Client() as client:
    config = client.config(${k(e)}${t&&`, environment=${k(t)}`})`,C={name:`Python`,install:`pip install './meridian/client/python[flags]'`,document:(e,t)=>`${E(e)}
    values = config.document(${k(t)}).live()  # follows every change
    print(values.get())`,flag:(e,t,n)=>`${E(e)}
    user = {"targetingKey": "ann"}
    print(config.flag(${k(t)}, ${n===!1?`False`:S(n)}, user))`},i=({application:e,environment:t})=>`import { Client } from "meridian-config";

const client = new Client();
const config = client.config(${k(e)}${t&&`, { environment: ${k(t)} }`});`,P={name:`Node`,install:`npm install "$(npm pack ./meridian/client/node)"`,document:(e,t)=>`${i(e)}
const values = await config.document(${k(t)}).live(); // follows every change
console.log(values.get());
await client.close();`,flag:(e,t,n)=>`${i(e)}
const user = { targetingKey: "ann" };
console.log(await config.flag(${k(t)}, ${S(n)}, user));
await client.close();`},F=`git.example.com/meridian.git/client/go`,I=({application:e,environment:t},n,r)=>`package main

import (
	"context"
	"fmt"
	"log"

	meridian "${F}"
)

func main() {
	ctx := context.Background()
	client, err := meridian.NewClient(meridian.Options{})
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()
	config := client.Config(${k(e)}, meridian.Target{${t&&`Environment: ${k(t)}`}})
	${n}
	if err != nil {
		log.Fatal(err)
	}
	${r}
}`,L={name:`Go`,install:`go mod edit -replace=${F}=./meridian/client/go && go mod tidy`,document:(e,t)=>I(e,`values, err := meridian.OpenLive[any](ctx, config.Document(${k(t)})) // follows every change`,`fmt.Println(*values.Get())`),flag:(e,t,n)=>I(e,`flags, err := config.Flags(ctx, nil)`,`user := map[string]any{"targetingKey": "ann"}
	fmt.Println(${n===!1?`flags.Bool(ctx, ${k(t)}, false, user)`:`flags.Evaluate(ctx, ${k(t)}, user).Value`})`)},R=({application:e,environment:t},n,r)=>`import io.meridian.config.MeridianClient;
import ${n};

public class Main {
  public static void main(String[] arguments) {
    try (var client = MeridianClient.connect()) {
      var config = client.config(${k(e)})${t&&`.environment(${k(t)})`};
      ${r}
    }
  }
}`,z={name:`Java`,install:`mvn -f meridian/client/java install -DskipTests  # then depend on io.meridian:meridian-config`,document:(e,t)=>R(e,`java.nio.charset.StandardCharsets`,`// Follows every change. Pass your own parser, such as one of Jackson.
      var values = config.document(${k(t)}).live(json -> new String(json, StandardCharsets.UTF_8));
      System.out.println(values.get());`),flag:(e,t)=>R(e,`java.util.Map`,`var user = Map.of("targetingKey", "ann");
      System.out.println(config.evaluate(${k(t)}, user).value());`)},B=(e,t)=>`use meridian_client::Client;
use meridian_client::${e};

#[tokio::main]
async fn main() -> meridian_client::Result<()> {
    let client = Client::from_env()?;
    ${t}
    Ok(())
}`,s=({environment:e})=>e&&`.environment(${k(e)})`,H=[C,P,L,z,{name:`Rust`,install:`cargo add meridian-client --path meridian/client && cargo add serde_json tokio --features tokio/full`,document:(e,t)=>B(`config::Live`,`let document = client.config(${k(e.application)})${s(e)}.document(${k(t)});
    let values: Live<serde_json::Value> = document.live().await?; // follows every change
    println!("{}", *values.get());`),flag:(e,t,n)=>B(`flags::Context`,`let flags = client.flags(${k(e.application)})${s(e)}.await?;
    let user = flags.with_context(Context::new("ann"));
    println!("{:?}", ${n===void 0?`user.explain(${k(t)})`:typeof n==`number`?`user.${Number.isSafeInteger(n)?`integer`:`number`}(${k(t)}, ${n})`:`user.${typeof n}(${k(t)}, ${S(n)})`});`)}],o=(t,r=u,U=u,V=u,Y=u)=>{var d=G(),p=y(d),m=y(p),h=l(m,!0),g=_(m);w(g,{get text(){return U()},get what(){return V()}}),x(p);var v=_(p,2),b=l(v,!0),A=_(v,2),M=e=>{var t=W(),r=l(t,!0);a(()=>N(r,Y())),n(e,t)};e(A,e=>{Y()&&e(M)}),x(d),a(()=>{N(h,r()),f(v,`data-step`,V()),N(b,U())}),n(t,d)},W=r(`<p class="muted data"> </p>`),G=r(`<div class="step m-19nfibl"><div class="row"><h3 class="m-19nfibl"> </h3><!></div> <pre class="data m-19nfibl"> </pre> <!></div>`),K=r(`<button class="button" type="button"> </button>`),q=r(`<div class="row" role="group" aria-label="Language"></div> <!> <!>`,1),J=r(`<div class="form m-19nfibl"><!> <!> <!> <!></div>`);function c(r,Y){g(Y,!0);let u=`language`,w=h(b(localStorage.getItem(u))),k=p(()=>H.find(e=>e.name===U(w))??H[0]),S=p(()=>T.environment),E=p(()=>[M(`export`,`MERIDIAN_ENDPOINTS=${location.origin}${O}`),...T.tenant==="default"?[]:[M(`export`,`MERIDIAN_TENANT=${T.tenant}`)],...D.access.state===`open`?[]:[`export MERIDIAN_TOKEN=…`]].join(`
`)),C=p(()=>A(`access`,`token`,`issue`,`--app`,Y.application,...j(`env`,U(S)))),i=p(()=>`${A(`run`,Y.application,...j(`env`,U(S)))} -- npm start`);var P=J(),F=y(P),I=e=>{let t=p(()=>`For 30 days, it reads the values, flags and secrets of ${Y.application} in ${U(S)||`the defaults`}, and nothing else.`);o(e,()=>`Issue a token, or ask an administrator to do so`,()=>U(C),()=>`command for a token`,()=>U(t))};e(F,e=>{D.access.state!==`open`&&e(I)});var L=_(F,2);o(L,()=>`Say where Meridian is`,()=>U(E),()=>`variables`);var R=_(L,2),z=e=>{o(e,()=>`Without an SDK: get all values and secrets as environment variables`,()=>U(i),()=>`command for variables`,()=>`Replace “npm start” by your command.`)};e(R,e=>{(!Y.subject||`document`in Y.subject)&&e(z)});var B=_(R,2),s=e=>{var r=q(),h=m(r);t(h,21,()=>H,e=>e.name,(e,t)=>{var r=K(),Y=l(r,!0);a(()=>{f(r,`aria-pressed`,U(t)===U(k)),N(Y,U(t).name)}),V(`click`,r,()=>function(e){d(w,b(e)),localStorage.setItem(u,e)}(U(t).name)),n(e,r)}),x(h);var g=_(h,2);o(g,()=>`Install the SDK from a clone of Meridian`,()=>U(k).install,()=>`installation`);var v=_(g,2);{let e=p(()=>function(e,t,n){var r;return`document`in n?e.document(t,n.document):e.flag(t,n.flag,typeof(r=n.variant)==`boolean`?!1:typeof r==`string`?``:typeof r==`number`?r:void 0)}(U(k),{application:Y.application,environment:U(S)},Y.subject));o(v,()=>`Read ${`flag`in Y.subject?Y.subject.flag:Y.subject.document} in ${U(S)||`the defaults`}`,()=>U(e),()=>`code`)}n(e,r)};e(B,e=>{Y.subject&&e(s)}),x(P),n(r,P),v()}Y([`click`]);export{c as t};