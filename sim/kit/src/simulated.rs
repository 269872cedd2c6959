//! What the two kinds of systems share.

/// The stack of the code under test, in bytes. That code is often not optimised.
pub(crate) const STACK_BYTES: usize = 16 << 20;

/// How many other seeds shrinking tries, once a scenario is small.
pub(crate) const OTHER_SEEDS: usize = 8;

/// Declares the type that stands for a user's type `T` as a `System`. `derive` would demand each trait of `T` too.
macro_rules! system_type {
    ($name:ident) => {
        pub(super) struct $name<T>(std::marker::PhantomData<fn() -> T>);

        impl<T> Clone for $name<T> {
            fn clone(&self) -> Self {
                *self
            }
        }

        impl<T> Copy for $name<T> {}

        impl<T> Default for $name<T> {
            fn default() -> Self {
                Self(std::marker::PhantomData)
            }
        }

        impl<T> PartialEq for $name<T> {
            fn eq(&self, _: &Self) -> bool {
                true
            }
        }

        impl<T> Eq for $name<T> {}

        impl<T> std::fmt::Debug for $name<T> {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.write_str(std::any::type_name::<T>())
            }
        }
    };
}
pub(crate) use system_type;
