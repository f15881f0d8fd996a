package sharing_test

import _ "trine/tests/support/protocols"
