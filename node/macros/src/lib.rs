//! `#[async_service]` implements a gRPC service with async functions, like `#[tonic::async_trait]`, but compiles faster.
//!
//! A server must prove that the future of each method can be sent between threads, which visits every type that the future
//! holds: for a service of Meridian, the whole server. The compiler remembers the results, but separately for each set of
//! bounds, and `async_trait` gives each method bounds of its own. Here the future is built in a function without bounds, so
//! that all methods share the results.
//!
//! ```text
//! #[async_service]                             impl Drift {
//! impl DriftService for Drift {                    fn edits_future(&self, request: ..) -> Pin<Box<dyn Future<..> + Send + '_>>
//!     async fn edits(&self, request: ..)       }
//! }                                            impl DriftService for Drift {
//!                                                  fn edits(&self, request: ..) -> .. { self.edits_future(request) }
//!                                              }
//! ```

use proc_macro::TokenStream;
use quote::{format_ident, quote};
use syn::visit_mut::VisitMut;
use syn::{
    Error, FnArg, GenericArgument, Ident, ImplItem, ImplItemFn, ItemImpl, PathArguments,
    ReturnType, Type, TypePath,
};

/// Implements the trait of a gRPC service. Each method is an `async fn` with `&self` and the request, and returns an
/// `Answer`, whose error is converted to a status.
#[proc_macro_attribute]
pub fn async_service(_arguments: TokenStream, item: TokenStream) -> TokenStream {
    let expanded = syn::parse(item).and_then(expand);
    expanded.unwrap_or_else(Error::into_compile_error).into()
}

fn expand(mut service: ItemImpl) -> syn::Result<proc_macro2::TokenStream> {
    let mut associated = AssociatedTypes::of(&service);
    let (mut methods, mut futures) = (vec![], vec![]);
    for item in std::mem::take(&mut service.items) {
        match item {
            ImplItem::Fn(mut method) => {
                associated.visit_impl_item_fn_mut(&mut method);
                let (method, future) = split(&method)?;
                methods.push(method);
                futures.push(future);
            }
            other => service.items.push(other),
        }
    }
    let implementor = &service.self_ty;
    let (attributes, items) = (&service.attrs, &service.items);
    let Some((name, _)) = &service.trait_ else {
        let reason = "`#[async_service]` belongs before the implementation of a trait";
        return Err(Error::new_spanned(implementor, reason));
    };
    Ok(quote! {
        #(#attributes)*
        #[allow(clippy::needless_pass_by_value, clippy::unused_self, reason = "the trait defines the arguments")]
        impl #implementor {
            #(#futures)*
        }

        impl #name for #implementor {
            #(#items)*
            #(#methods)*
        }
    })
}

/// The method of the trait, and the function that builds its future.
fn split(method: &ImplItemFn) -> syn::Result<(proc_macro2::TokenStream, proc_macro2::TokenStream)> {
    let signature = &method.sig;
    let mut arguments = signature.inputs.iter();
    let (Some(FnArg::Receiver(_)), Some(FnArg::Typed(request)), None, Some(_)) =
        (arguments.next(), arguments.next(), arguments.next(), signature.asyncness.as_ref())
    else {
        let reason = "a method of a service is an `async fn` with `&self` and the request";
        return Err(Error::new_spanned(signature, reason));
    };
    let Some((answer, response)) = answer(&signature.output) else {
        let reason = "a method of a service returns `Answer<Response>`";
        return Err(Error::new_spanned(signature, reason));
    };
    let output = quote!(::std::result::Result<::tonic::Response<#response>, ::tonic::Status>);
    let (name, message, attributes) = (&signature.ident, &request.ty, &method.attrs);
    let future = format_ident!("{name}_future", span = name.span());
    let statements = &method.block.stmts;
    let result = quote! {
        ::std::pin::Pin<::std::boxed::Box<
            dyn ::std::future::Future<Output = #output> + ::std::marker::Send
    };
    // Traits from `async_trait` have exactly these lifetimes and bounds.
    let in_trait = quote! {
        fn #name<'life0, 'async_trait>(&'life0 self, request: #message) -> #result + 'async_trait>>
        where
            'life0: 'async_trait,
            Self: 'async_trait,
        {
            self.#future(request)
        }
    };
    let in_type = quote! {
        #(#attributes)*
        fn #future<'a>(&'a self, #request) -> #result + 'a>> {
            ::std::boxed::Box::pin(async move {
                let answer = async move {
                    // Tells the compiler the type of the result, into which `?` converts errors.
                    if let ::std::option::Option::Some(result) = ::std::option::Option::None::<#answer> {
                        return result;
                    }
                    #(#statements)*
                };
                answer.await.map_err(::tonic::Status::from)
            })
        }
    };
    Ok((in_trait, in_type))
}

/// The type `Answer<T>`, and its `T`.
fn answer(output: &ReturnType) -> Option<(&Type, &GenericArgument)> {
    let ReturnType::Type(_, answer) = output else { return None };
    let Type::Path(path) = &**answer else { return None };
    let last = path.path.segments.last().filter(|last| last.ident == "Answer")?;
    let PathArguments::AngleBracketed(arguments) = &last.arguments else { return None };
    Some((answer, arguments.args.first()?))
}

/// Replaces `Self::WatchStream` with the type, because the functions that build futures are outside the trait.
struct AssociatedTypes(Vec<(Ident, Type)>);

impl AssociatedTypes {
    fn of(service: &ItemImpl) -> Self {
        let types = service.items.iter().filter_map(|item| match item {
            ImplItem::Type(associated) => Some((associated.ident.clone(), associated.ty.clone())),
            _ => None,
        });
        Self(types.collect())
    }

    fn find(&self, path: &TypePath) -> Option<&Type> {
        let mut segments = path.path.segments.iter();
        let (first, second) = (segments.next()?, segments.next()?);
        if path.qself.is_some() || first.ident != "Self" || segments.next().is_some() {
            return None;
        }
        let found = self.0.iter().find(|(name, _)| *name == second.ident);
        found.map(|(_, ty)| ty)
    }
}

impl VisitMut for AssociatedTypes {
    fn visit_type_mut(&mut self, ty: &mut Type) {
        if let Type::Path(path) = &*ty
            && let Some(replacement) = self.find(path)
        {
            *ty = replacement.clone();
        }
        syn::visit_mut::visit_type_mut(self, ty);
    }
}
