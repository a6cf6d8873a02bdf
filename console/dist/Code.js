import{w as Y,y as q,s as X,p as Z,B as z,t as G,m as Q,g as i,o as J,E as x,F as W,j as b,q as C,h as m,D as ee,L as ne,f as c,a as te,k as N,l as E,H as _}from"./svelte.js";import{c as T,aY as ae,aj as ie,aZ as A,h,a7 as oe}from"./parts.js";import{P as re}from"./feed.js";const t=n=>JSON.stringify(n),S=n=>JSON.stringify(n??{}),D=({application:n,environment:e})=>`from meridian_config import Client

with Client() as client:
    config = client.config(${t(n)}${e&&`, environment=${t(e)}`})`,se={name:"Python",install:"pip install './meridian/client/python[flags]'",document:(n,e)=>`${D(n)}
    values = config.document(${t(e)}).live()  # follows every change
    print(values.get())`,flag:(n,e,a)=>`${D(n)}
    user = {"targetingKey": "ann"}
    print(config.flag(${t(e)}, ${a===!1?"False":S(a)}, user))`},P=({application:n,environment:e})=>`import { Client } from "meridian-config";

const client = new Client();
const config = client.config(${t(n)}${e&&`, { environment: ${t(e)} }`});`,le={name:"Node",install:'npm install "$(npm pack ./meridian/client/node)"',document:(n,e)=>`${P(n)}
const values = await config.document(${t(e)}).live(); // follows every change
console.log(values.get());
await client.close();`,flag:(n,e,a)=>`${P(n)}
const user = { targetingKey: "ann" };
console.log(await config.flag(${t(e)}, ${S(a)}, user));
await client.close();`},U="git.example.com/meridian.git/client/go",F=({application:n,environment:e},a,r)=>`package main

import (
	"context"
	"fmt"
	"log"

	meridian "${U}"
)

func main() {
	ctx := context.Background()
	client, err := meridian.NewClient(meridian.Options{})
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()
	config := client.Config(${t(n)}, meridian.Target{${e&&`Environment: ${t(e)}`}})
	${a}
	if err != nil {
		log.Fatal(err)
	}
	${r}
}`,ce={name:"Go",install:`go mod edit -replace=${U}=./meridian/client/go && go mod tidy`,document:(n,e)=>F(n,`values, err := meridian.OpenLive[any](ctx, config.Document(${t(e)})) // follows every change`,"fmt.Println(*values.Get())"),flag:(n,e,a)=>{const r=a===!1?`flags.Bool(ctx, ${t(e)}, false, user)`:`flags.Evaluate(ctx, ${t(e)}, user).Value`;return F(n,"flags, err := config.Flags(ctx, nil)",`user := map[string]any{"targetingKey": "ann"}
	fmt.Println(${r})`)}},L=({application:n,environment:e},a,r)=>`import io.meridian.config.MeridianClient;
import ${a};

public class Main {
  public static void main(String[] arguments) {
    try (var client = MeridianClient.connect()) {
      var config = client.config(${t(n)})${e&&`.environment(${t(e)})`};
      ${r}
    }
  }
}`,me={name:"Java",install:"mvn -f meridian/client/java install -DskipTests  # then depend on io.meridian:meridian-config",document:(n,e)=>L(n,"java.nio.charset.StandardCharsets",`// Follows every change. Pass your own parser, such as one of Jackson.
      var values = config.document(${t(e)}).live(json -> new String(json, StandardCharsets.UTF_8));
      System.out.println(values.get());`),flag:(n,e)=>L(n,"java.util.Map",`var user = Map.of("targetingKey", "ann");
      System.out.println(config.evaluate(${t(e)}, user).value());`)},R=(n,e)=>`use meridian_client::Client;
use meridian_client::${n};

#[tokio::main]
async fn main() -> meridian_client::Result<()> {
    let client = Client::from_env()?;
    ${e}
    Ok(())
}`,K=({environment:n})=>n&&`.environment(${t(n)})`;function ge(n,e){return e===void 0?`user.explain(${t(n)})`:typeof e=="number"?`user.${Number.isSafeInteger(e)?"integer":"number"}(${t(n)}, ${e})`:`user.${typeof e}(${t(n)}, ${S(e)})`}const ue={name:"Rust",install:"cargo add meridian-client --path meridian/client && cargo add serde_json tokio --features tokio/full",document:(n,e)=>R("config::Live",`let document = client.config(${t(n.application)})${K(n)}.document(${t(e)});
    let values: Live<serde_json::Value> = document.live().await?; // follows every change
    println!("{}", *values.get());`),flag:(n,e,a)=>R("flags::Context",`let flags = client.flags(${t(n.application)})${K(n)}.await?;
    let user = flags.with_context(Context::new("ann"));
    println!("{:?}", ${ge(e,a)});`)},w=[se,le,ce,me,ue];function de(n){return typeof n=="boolean"?!1:typeof n=="string"?"":typeof n=="number"?n:void 0}function fe(n,e,a){return"document"in a?n.document(e,a.document):n.flag(e,a.flag,de(a.variant))}const p=(n,e=_,a=_,r=_)=>{var s=ve(),l=N(s),u=N(l),$=C(u,!0),y=m(u);ae(y,{get text(){return a()},get what(){return r()}});var d=m(l,2),f=C(d,!0);G(()=>{x($,e()),J(d,"data-step",r()),x(f,a())}),b(n,s)};var ve=E('<div class="step m-19nfibl"><div class="row"><h3 class="m-19nfibl"> </h3><!></div> <pre class="data m-19nfibl"> </pre></div>'),pe=E('<button type="button"> </button>'),$e=E('<div class="form m-19nfibl"><div class="row" role="group" aria-label="Language"></div> <!> <!> <!> <!></div>');function we(n,e){q(e,!0);const a="language";let r=X(Z(localStorage.getItem(a)));const s=c(()=>w.find(o=>o.name===i(r))??w[0]),l=c(()=>h.environment),u=c(()=>[A("export",`MERIDIAN_ENDPOINTS=${location.origin}${re}`),...h.tenant===oe?[]:[A("export",`MERIDIAN_TENANT=${h.tenant}`)],...T.access.state==="open"?[]:["export MERIDIAN_TOKEN=…"]].join(`
`)),$=c(()=>["reader","flag-client"].flatMap(o=>["--role",`meridian:${o}/${e.application}`])),y=c(()=>ie("access","token","issue",`program:${e.application}`,...i($),"--config","--path",i(l)?`environment/${i(l)}`:"defaults","--ttl","30d"));function d(o){te(r,o,!0),localStorage.setItem(a,o)}var f=$e(),k=N(f);z(k,21,()=>w,o=>o.name,(o,v)=>{var g=pe();let M;var B=C(g,!0);G(()=>{M=Q(g,1,"button",null,M,{primary:i(v)===i(s)}),J(g,"aria-pressed",i(v)===i(s)),x(B,i(v).name)}),W("click",g,()=>d(i(v).name)),b(o,g)});var O=m(k,2);p(O,()=>"Install the SDK from a clone of Meridian",()=>i(s).install,()=>"installation");var j=m(O,2);{var H=o=>{p(o,()=>"Ask an administrator for a token",()=>i(y),()=>"command for a token")};ee(j,o=>{T.access.state!=="open"&&o(H)})}var I=m(j,2);p(I,()=>"Say where Meridian is",()=>i(u),()=>"variables");var V=m(I,2);{let o=c(()=>fe(i(s),{application:e.application,environment:i(l)},e.subject));p(V,()=>`Read ${"flag"in e.subject?e.subject.flag:e.subject.document} in ${i(l)||"the defaults"}`,()=>i(o),()=>"program")}b(n,f),ne()}Y(["click"]);export{we as C};
