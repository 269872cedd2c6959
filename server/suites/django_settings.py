"""The settings for Django's tests. A server has one database, so each of the two has a server."""

import os

from django.db.backends.postgresql.features import DatabaseFeatures
from django.test.runner import DiscoverRunner
from record import Result

DATABASES = {
    alias: {"ENGINE": "django.db.backends.postgresql", "NAME": "orrery", "PORT": port, "TEST": {"NAME": "orrery"}}
    for alias, port in zip(["default", "other"], os.environ["PORTS"].split())
}
DEFAULT_AUTO_FIELD = "django.db.models.AutoField"
PASSWORD_HASHERS = ["django.contrib.auth.hashers.MD5PasswordHasher"]
SECRET_KEY = "tests"
TEST_RUNNER = "django_settings.Runner"
USE_TZ = False

# One model of `model_fields` has this collation. With the default from ICU, no test of that app could run.
DatabaseFeatures.test_collations["virtual"] = "C"


class Runner(DiscoverRunner):
    def build_suite(self, *labels):
        return Result.plan(super().build_suite(*labels))

    def get_resultclass(self):
        return Result
